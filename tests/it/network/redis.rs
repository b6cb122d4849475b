//! A failover of redis with Sentinel.

use peer::Net;
use peer::prelude::*;
use support::installed::installed;
use support::*;

const REDIS: u16 = 6379;
const SENTINEL: u16 = 26379;

fn ask(host: impl ToString, port: u16, words: &str) -> String {
    let mut client = command(installed("redis-cli", "redis-tools"));
    run(client
        .args(["-h", &host.to_string(), "-p", &port.to_string()])
        .args(words.split(' ')))
    .stdout
}

#[peer_test(
    nodes = 2,
    network,
    own_dirs,
    program = |_| installed("redis-server", "redis-server"),
    args = ["--protected-mode", "no", "--repl-diskless-sync-delay", 0, "--save", ""],
    ready = Ready::Tcp(REDIS),
    timetrap = "3m"
)]
async fn a_failover_loses_acknowledged_writes(nodes: Nodes, net: Net) -> peer::Result {
    let (old, new) = (nodes[0].ip(), nodes[1].ip());
    assert_eq!(ask(old, REDIS, "set early 1"), "OK\n");
    assert_eq!(ask(new, REDIS, &format!("replicaof {old} {REDIS}")), "OK\n");
    until("the replica", async || {
        ask(new, REDIS, "get early") == "1\n"
    })
    .await;

    let config = priv_dir()?.join("sentinel.conf");
    std::fs::write(
        &config,
        format!("sentinel monitor db {old} {REDIS} 1\nsentinel failover-timeout db 4000\n"),
    )?;
    let sentinel = ct_peer!({
        program: installed("redis-sentinel", "redis-sentinel"),
        args: [config],
        network: net.endpoint(&nodes[1])?,
        ready: Ready::Tcp(SENTINEL),
    })
    .await?;
    sentinel.wait_for_line("+slave").timeout(DEADLINE).await?;

    net.isolate(&nodes[0]).await?;
    // Only now, so that a busy machine causes no failover.
    assert_eq!(
        ask(
            new,
            SENTINEL,
            "sentinel set db down-after-milliseconds 1000"
        ),
        "OK\n"
    );
    assert_eq!(ask(old, REDIS, "set late 1"), "OK\n");
    sentinel
        .wait_for_line("+switch-master")
        .timeout(peer::UNLIMITED)
        .await?;
    assert_eq!(
        ask(
            new,
            SENTINEL,
            "sentinel set db down-after-milliseconds 60000"
        ),
        "OK\n"
    );
    net.heal().await?;

    let advertised = ask(new, SENTINEL, "sentinel get-master-addr-by-name db");
    assert_eq!(advertised, format!("{new}\n{REDIS}\n"));
    assert_eq!(ask(new, REDIS, "mget early late"), "1\n\n");
    Ok(())
}
