//! Unmodified servers follow their clocks.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::UNIX_EPOCH;

use peer::prelude::*;
use peer::{Clocks, Member};
use serde_json::Value;
use support::clocks::{HOUR, MINUTE};
use support::installed::installed;
use support::{DEADLINE, until};

/// Sends a request, and returns the first line of the reply that begins with `first_character`.
fn request(port: u16, text: &str, first_character: char) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream.write_all(text.as_bytes()).unwrap();

    BufReader::new(stream)
        .lines()
        .map(Result::unwrap)
        .find(|line| line.starts_with(first_character))
        .unwrap()
}

fn request_json(port: u16, text: &str) -> Value {
    request(port, text, '{').parse().unwrap()
}

/// Asserts that something still exists after 58 minutes, and expires after 60.
async fn lasts_an_hour(clocks: Clocks, exists: impl Fn() -> bool) -> peer::Result {
    clocks.skip(58 * MINUTE).await?;
    assert!(exists(), "it has expired early");

    clocks.skip(2 * MINUTE).await?;
    until("the expiry", async || !exists()).await;
    Ok(())
}

#[peer_test(strict)]
async fn a_key_of_redis_expires() -> peer::Result {
    let port = free_port()?;
    let redis = ct_peer!({
        program: installed("redis-server", "redis-server"),
        args: ["--bind", "127.0.0.1", "--port", port],
        ready: Ready::Tcp(port),
        own_dir: true,
        clock: true,
    })
    .await?;
    request(port, "SET session 1 EX 3600\r\n", '+');

    // Unlike a read of the key, this command needs the server's timer.
    let has_key = || request(port, "DBSIZE\r\n", ':') == ":1";
    lasts_an_hour(Clocks::of([&redis]), has_key).await
}

#[peer_test(strict)]
async fn a_message_of_nats_reaches_its_max_age() -> peer::Result {
    let port = free_port()?;
    let nats = ct_peer!({
        program: installed("nats-server", "nats-server"),
        args: ["--addr", "127.0.0.1", "--port", port, "--jetstream", "--store_dir", "."],
        ready: Ready::Line("Server is ready"),
        own_dir: true,
        clock: true,
    })
    .await?;
    let publish = |subject: &str, body: &str| {
        let text = format!(
            "CONNECT {{}}\r\nSUB reply 1\r\nPUB {subject} reply {}\r\n{body}\r\n",
            body.len()
        );
        request_json(port, &text)
    };

    let stream = format!(r#"{{"name":"orders","max_age":{}}}"#, HOUR.as_nanos());
    publish("$JS.API.STREAM.CREATE.orders", &stream);
    publish("orders", "tea");

    let has_message = || publish("$JS.API.STREAM.INFO.orders", "")["state"]["messages"] != 0;
    lasts_an_hour(Clocks::of([&nats]), has_message).await
}

fn etcd_options(etcd: &Path, member: &Member) -> StartOptions {
    let url = |member: &Member, port| format!("http://{}", member.addr(member.port(port)));
    let all: Vec<_> = member
        .all()
        .map(|other| format!("m{}={}", other.rank(), url(&other, "raft")))
        .collect();
    let client = url(member, "client");
    let raft = url(member, "raft");

    StartOptions::new()
        .program(etcd)
        .args([
            format!("--name=m{}", member.rank()),
            format!("--initial-cluster={}", all.join(",")),
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={raft}"),
            format!("--initial-advertise-peer-urls={raft}"),
            "--election-timeout=3000".to_owned(), // A busy machine must not cause an election.
        ])
        .own_dir(true)
        .clock(true)
        .ready(Ready::Http(format!("{client}/health")))
}

#[peer_test(strict, weight = 3, timetrap = "3m")]
async fn a_lease_of_etcd_expires_under_the_same_leader() -> peer::Result {
    let etcd = installed("etcd", "etcd-server");
    let options = |member: &Member| Ok(etcd_options(&etcd, member));
    let nodes = peer::cluster(3, ["client", "raft"], options).await?;
    let request_lease = |method: &str| {
        let text = format!(
            "POST /v3/lease/{method} HTTP/1.0\r\nContent-Length: 19\r\n\r\n\
             {{\"ID\":1,\"TTL\":3600}}"
        );
        request_json(nodes[0].port("client"), &text)
    };
    let has_lease = || request_lease("timetolive")["grantedTTL"] == "3600";

    let first_grant = request_lease("grant");
    until("the lease on the leader", async || has_lease()).await;
    lasts_an_hour(Clocks::of(&nodes), has_lease).await?;

    let second_grant = request_lease("grant");
    assert_eq!(
        second_grant["header"]["raft_term"], first_grant["header"]["raft_term"],
        "the skip has caused an election"
    );
    Ok(())
}

/// The options of the server or the client of MariaDB.
fn mariadb_options(program: &str, port: u16) -> StartOptions {
    let program = installed(program, "mariadb-server");
    StartOptions::new().program((program, ["--no-defaults", &format!("--port={port}")]))
}

async fn assert_mariadb_shows_its_clock(server: &Peer, port: u16) -> peer::Result {
    let query = "SELECT UNIX_TIMESTAMP() + SLEEP(0.01)";
    let client = mariadb_options("mariadb", port).args(["--host=127.0.0.1", "-Ne", query]);

    let expected = server.clock().now().duration_since(UNIX_EPOCH)?.as_secs();
    let seconds: u64 = peer::run(client).await?.trim().parse()?;
    assert!(
        seconds.abs_diff(expected) < 600,
        "{seconds} is far from {expected}"
    );
    Ok(())
}

#[peer_test(strict, timetrap = "3m")]
#[ignore = "slow: starts MariaDB"]
async fn mariadb_passes_a_strict_test_with_a_jump() -> peer::Result {
    let port = free_port()?;
    let data = priv_dir()?.join("data");
    fs::create_dir(&data)?;
    let options = mariadb_options("mariadbd", port)
        .args([
            "--user=root",
            "--socket=socket",
            "--bind-address=127.0.0.1",
            "--skip-grant-tables",
            "--innodb-log-file-size=8M",
        ])
        .arg(format!("--datadir={}", data.display()))
        .own_tmp(true)
        .clock(true)
        .ready(Ready::Line("ready for connections"));
    let server = ct_peer!(options).await?;

    server.clock().advance(HOUR).await?;
    assert_mariadb_shows_its_clock(&server, port).await?;

    server.clock().set_back(2 * HOUR).await?;
    assert_mariadb_shows_its_clock(&server, port).await?;
    Ok(server.kill().await?)
}
