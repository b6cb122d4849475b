//! A failover of redis with Sentinel.

use std::net::IpAddr;

use peer::Net;
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, command, run, until};

const REDIS_PORT: u16 = 6379;
const SENTINEL_PORT: u16 = 26379;

/// Sends a command with `redis-cli`, and returns the reply.
fn ask(ip: IpAddr, port: u16, words: &str) -> String {
    let mut client = command(installed("redis-cli", "redis-tools"));
    client
        .args(["-h", &ip.to_string(), "-p", &port.to_string()])
        .args(words.split(' '));
    run(&mut client).stdout
}

#[peer_test(
    nodes = 2,
    network,
    own_dirs,
    program = |_| installed("redis-server", "redis-server"),
    args = ["--protected-mode", "no", "--repl-diskless-sync-delay", 0, "--save", ""],
    ready = Ready::Tcp(REDIS_PORT),
    timetrap = "3m"
)]
async fn a_failover_loses_acknowledged_writes(nodes: Nodes, net: Net) -> peer::Result {
    let old_ip = nodes[0].ip();
    let new_ip = nodes[1].ip();
    let ask_old = |words: &str| ask(old_ip, REDIS_PORT, words);
    let ask_new = |words: &str| ask(new_ip, REDIS_PORT, words);
    let ask_sentinel = |words: &str| ask(new_ip, SENTINEL_PORT, &format!("sentinel {words}"));

    assert_eq!(ask_old("set early 1"), "OK\n");
    assert_eq!(ask_new(&format!("replicaof {old_ip} {REDIS_PORT}")), "OK\n");
    until("the replica", async || ask_new("get early") == "1\n").await;

    let config = priv_dir()?.join("sentinel.conf");
    let settings =
        format!("sentinel monitor db {old_ip} {REDIS_PORT} 1\nsentinel failover-timeout db 4000\n");
    std::fs::write(&config, settings)?;
    let sentinel = ct_peer!({
        program: installed("redis-sentinel", "redis-sentinel"),
        args: [config],
        network: net.endpoint(&nodes[1])?,
        ready: Ready::Tcp(SENTINEL_PORT),
    })
    .await?;
    sentinel.wait_for_line("+slave").timeout(DEADLINE).await?;

    // The limit is short only during the isolation, so that a busy machine causes no failover.
    net.isolate(&nodes[0]).await?;
    assert_eq!(ask_sentinel("set db down-after-milliseconds 1000"), "OK\n");
    assert_eq!(ask_old("set late 1"), "OK\n");
    sentinel
        .wait_for_line("+switch-master")
        .timeout(peer::UNLIMITED)
        .await?;
    assert_eq!(ask_sentinel("set db down-after-milliseconds 60000"), "OK\n");
    net.heal().await?;

    let master = ask_sentinel("get-master-addr-by-name db");
    assert_eq!(master, format!("{new_ip}\n{REDIS_PORT}\n"));
    assert_eq!(ask_new("mget early late"), "1\n\n", "only `late` is lost");
    Ok(())
}
