//! Three etcd members under the nemesis. `NEMESIS_SECONDS=600` makes the test of default reads
//! longer.

use std::io;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use peer::history::{History, Registers, Verdict};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use serde_json::{Value, json};
use support::{DEADLINE, says};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::network::etcd::{self, program};

fn arguments(node: &peer::Member) -> Vec<String> {
    let quick = ["--heartbeat-interval=50", "--election-timeout=500"];
    etcd::arguments(node)
        .into_iter()
        .chain(quick.map(str::to_owned))
        .collect()
}

async fn post(node: &Peer, path: &str, body: Value) -> io::Result<Value> {
    let (mut stream, body, mut reply) = (
        TcpStream::connect(node.addr(2379)).await?,
        body.to_string(),
        String::new(),
    );
    stream
        .write_all(
            format!(
                "POST /v3/{path} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )
            .as_bytes(),
        )
        .await?;
    stream.read_to_string(&mut reply).await?;
    match reply.split_once("\r\n\r\n") {
        Some((head, body)) if head.contains(" 200 OK") => Ok(serde_json::from_str(body)?),
        _ => Err(io::Error::other(reply)),
    }
}

async fn get(node: &Peer, key: &str, serializable: bool) -> io::Result<Option<u64>> {
    let reply = post(
        node,
        "kv/range",
        json!({ "key": BASE64.encode(key), "serializable": serializable }),
    )
    .await?;
    let decode = |value| {
        u64::from_be_bytes(
            BASE64
                .decode(value)
                .expect("base64")
                .try_into()
                .expect("8 bytes"),
        )
    };
    Ok(reply["kvs"][0]["value"].as_str().map(decode))
}

fn pair(key: &str, value: u64) -> Value {
    json!({ "key": BASE64.encode(key), "value": BASE64.encode(value.to_be_bytes()) })
}

async fn swap(node: &Peer, key: &str, old: u64, new: u64) -> io::Result<bool> {
    let mut compare = pair(key, old);
    compare["target"] = "VALUE".into();
    let body = json!({ "compare": [compare], "success": [{ "requestPut": pair(key, new) }] });
    Ok(post(node, "kv/txn", body).await?["succeeded"] == true)
}

async fn leader(nodes: &Nodes) -> io::Result<&Peer> {
    for node in nodes {
        let status = post(node, "maintenance/status", json!({})).await?;
        if status["leader"] == status["header"]["member_id"] {
            return Ok(node);
        }
    }
    Err(io::Error::other("no member leads"))
}

/// A member that is killed before it has joined cannot start again.
async fn formed(nodes: &Nodes) -> peer::Result<History<Registers<u64>>> {
    for node in nodes {
        eventually(DEADLINE, || post(node, "kv/put", pair("joined", 1))).await?;
    }
    Ok(History::new().interval(Duration::from_millis(200)))
}

async fn workload(
    history: &History<Registers<u64>>,
    nodes: &Nodes,
    serializable: bool,
) -> peer::Result {
    let clients = history.clients(6, async |client| {
        let (node, key, new) = (
            &nodes[client.rank() % nodes.len()],
            client.key(),
            client.unique(),
        );
        match (
            client.read(&key, get(node, &key, serializable)).await,
            client.random(3),
        ) {
            (Some(Some(old)), 0) => {
                _ = client
                    .compare_and_set(&key, Some(old), new, swap(node, &key, old, new))
                    .await
            }
            (_, 1) => {
                _ = client
                    .write(&key, new, async {
                        post(node, "kv/put", pair(&key, new)).await.map(drop)
                    })
                    .await
            }
            _ => {}
        }
    });
    clients.await
}

#[peer_group]
mod with_networks_and_disks {
    use super::*;

    #[init_per_group]
    async fn needs_networks_and_disks() {
        support::needs::networks().await;
        support::needs::disks().await;
    }

    #[peer_test(nodes = 3, network, disks, program = |_| program("etcd"), args = |node| arguments(node),
    shutdown = Shutdown::HaltWithin(Duration::from_secs(1)), timetrap = "30m")]
    #[ignore = "slow: runs etcd under the nemesis"]
    async fn default_reads_are_linearizable(nodes: Nodes) -> peer::Result {
        let seconds = std::env::var("NEMESIS_SECONDS").map_or(Ok(10), |seconds| seconds.parse())?;
        let history = formed(&nodes).await?;
        Nemesis::new(&nodes)
            .role("leader", || leader(&nodes))
            .faults([
                Fault::isolate().of("leader"),
                Fault::partition(),
                Fault::mute(),
                Fault::loss(0.2),
            ])
            .faults([
                Fault::kill().of("leader"),
                Fault::pause(),
                Fault::power_off(),
                Fault::power_off().of_all(),
            ])
            .seed(1)
            .run(
                Duration::from_secs(seconds),
                workload(&history, &nodes, false),
            )
            .await?;
        history.check().await
    }

    #[peer_test(
    nodes = 3,
    network,
    own_dirs,
    program = |_| program("etcd"),
    args = |node| arguments(node),
    shutdown = Shutdown::HaltWithin(Duration::from_secs(1)),
    timetrap = "2m"
)]
    #[ignore = "slow: runs etcd under the nemesis"]
    async fn serializable_reads_are_stale(nodes: Nodes) -> peer::Result {
        let history = formed(&nodes).await?;
        let is_invalid = async || matches!(history.verdict(), Verdict::Invalid(_));
        let nemesis = Nemesis::new(&nodes)
            .role("leader", || leader(&nodes))
            .faults([Fault::isolate().of("leader")]);
        tokio::select! {
            ran = nemesis.run(Duration::from_secs(60), workload(&history, &nodes, true)) => ran?,
            found = eventually(peer::UNLIMITED, is_invalid) => found?,
        }
        assert!(matches!(history.verdict(), Verdict::Invalid(_)));
        says(history.check().await.unwrap_err(), &["read → "]);
        Ok(())
    }
}
