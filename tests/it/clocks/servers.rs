//! Unmodified servers follow their clocks.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use peer::prelude::*;
use peer::{Clocks, Member};
use serde_json::Value;
use support::clocks::{HOUR, MINUTE};
use support::installed::installed;
use support::{DEADLINE, until};

/// Sends a request, and returns the first line of the reply that begins with `begin`.
fn request(port: u16, text: &str, begin: char) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    BufReader::new(stream)
        .lines()
        .map(Result::unwrap)
        .find(|line| line.starts_with(begin))
        .unwrap()
}

async fn lasts_an_hour(clocks: Clocks, exists: impl Fn() -> bool) -> peer::Result {
    clocks.skip(58 * MINUTE).await?;
    assert!(exists());
    clocks.skip(2 * MINUTE).await?;
    until("the expiry", async || !exists()).await;
    Ok(())
}

#[peer_test(strict)]
async fn a_key_of_redis_expires() -> peer::Result {
    let (program, port) = (installed("redis-server", "redis-server"), free_port()?);
    let redis = ct_peer!({
        program: program, args: ["--bind", "127.0.0.1", "--port", port], ready: Ready::Tcp(port), own_dir: true, clock: true
    }).await?;
    request(port, "SET session 1 EX 3600\r\n", '+');
    // Unlike a read of the key, this command needs the server's timer.
    lasts_an_hour(Clocks::of([&redis]), || {
        request(port, "DBSIZE\r\n", ':') == ":1"
    })
    .await
}

#[peer_test(strict)]
async fn a_message_of_nats_reaches_its_max_age() -> peer::Result {
    let (program, port) = (installed("nats-server", "nats-server"), free_port()?);
    let nats = ct_peer!({
        program: program,
        args: ["--addr", "127.0.0.1", "--port", port, "--jetstream", "--store_dir", "."],
        ready: Ready::Line("Server is ready"),
        own_dir: true,
        clock: true,
    })
    .await?;
    let send = |subject: &str, body: &str| {
        let text = format!(
            "CONNECT {{}}\r\nSUB reply 1\r\nPUB {subject} reply {}\r\n{body}\r\n",
            body.len()
        );
        request(port, &text, '{').parse::<Value>().unwrap()
    };
    send(
        "$JS.API.STREAM.CREATE.orders",
        &format!(r#"{{"name":"orders","max_age":{}}}"#, HOUR.as_nanos()),
    );
    send("orders", "tea");
    lasts_an_hour(Clocks::of([&nats]), || {
        send("$JS.API.STREAM.INFO.orders", "")["state"]["messages"] != 0
    })
    .await
}

#[peer_test(strict, weight = 3, timetrap = "3m")]
async fn a_lease_of_etcd_expires_under_the_same_leader() -> peer::Result {
    let etcd = installed("etcd", "etcd-server");
    let url = |member: &Member, port| format!("http://{}", member.addr(member.port(port)));
    let nodes = peer::cluster(3, ["client", "raft"], |member| {
        let all: Vec<_> = member
            .all()
            .map(|other| format!("m{}={}", other.rank(), url(&other, "raft")))
            .collect();
        let (client, raft) = (url(member, "client"), url(member, "raft"));
        let options = StartOptions::new().program(&etcd).args([
            format!("--name=m{}", member.rank()),
            format!("--initial-cluster={}", all.join(",")),
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={raft}"),
            format!("--initial-advertise-peer-urls={raft}"),
            "--election-timeout=3000".to_owned(), // A busy machine must not cause an election.
        ]);
        Ok(options
            .own_dir(true)
            .clock(true)
            .ready(Ready::Http(format!("{client}/health"))))
    })
    .await?;
    let lease = |method: &str| {
        let text = format!(
            "POST /v3/lease/{method} HTTP/1.0\r\nContent-Length: 19\r\n\r\n\
             {{\"ID\":1,\"TTL\":3600}}"
        );
        request(nodes[0].port("client"), &text, '{')
            .parse::<Value>()
            .unwrap()
    };
    let term = lease("grant")["header"]["raft_term"].take();
    until("the lease on the leader", async || {
        lease("timetolive")["grantedTTL"] == "3600"
    })
    .await;
    lasts_an_hour(Clocks::of(&nodes), || {
        lease("timetolive")["grantedTTL"] == "3600"
    })
    .await?;
    assert_eq!(lease("grant")["header"]["raft_term"], term);
    Ok(())
}

#[peer_test(strict, timetrap = "3m")]
#[ignore = "slow: it starts MariaDB"]
async fn mariadb_passes_a_strict_test_with_a_jump() -> peer::Result {
    let (port, data) = (format!("--port={}", free_port()?), priv_dir()?.join("data"));
    let of = |program| {
        StartOptions::new().program((
            installed(program, "mariadb-server"),
            ["--no-defaults", &port],
        ))
    };
    std::fs::create_dir(&data)?;
    let server = of("mariadbd")
        .args([
            "--user=root",
            "--socket=socket",
            "--bind-address=127.0.0.1",
            "--skip-grant-tables",
            "--innodb-log-file-size=8M",
        ])
        .arg(format!("--datadir={}", data.display()));
    let server = ct_peer!(
        server
            .own_tmp(true)
            .clock(true)
            .ready(Ready::Line("ready for connections"))
    )
    .await?;
    for is_ahead in [true, false] {
        if is_ahead {
            server.clock().advance(HOUR).await?
        } else {
            server.clock().set_back(2 * HOUR).await?
        }
        let query = of("mariadb").args([
            "--host=127.0.0.1",
            "-Ne",
            "SELECT UNIX_TIMESTAMP() + SLEEP(0.01)",
        ]);
        let expected = server
            .clock()
            .now()
            .duration_since(std::time::UNIX_EPOCH)?
            .as_secs();
        assert!(
            peer::run(query)
                .await?
                .trim()
                .parse::<u64>()?
                .abs_diff(expected)
                < 600
        );
    }
    Ok(server.kill().await?)
}
