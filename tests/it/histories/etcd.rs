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

use crate::network::etcd::{CLIENT_PORT, etcd_program, member_arguments};

/// The consistency that a client requests for its reads.
#[derive(Clone, Copy, PartialEq)]
enum Reads {
    Default,
    Serializable,
}

fn arguments_with_quick_elections(member: &peer::Member) -> Vec<String> {
    let mut arguments = member_arguments(member);
    arguments.push("--heartbeat-interval=50".into());
    arguments.push("--election-timeout=500".into());
    arguments
}

/// Sends a request to the JSON gateway of a member.
async fn post(node: &Peer, path: &str, body: Value) -> io::Result<Value> {
    let body = body.to_string();
    let length = body.len();
    let request = format!("POST /v3/{path} HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}");
    let mut stream = TcpStream::connect(node.addr(CLIENT_PORT)).await?;
    stream.write_all(request.as_bytes()).await?;

    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.contains(" 200 OK") => Ok(serde_json::from_str(body)?),
        _ => Err(io::Error::other(response)),
    }
}

fn encode_entry(key: &str, value: u64) -> Value {
    json!({ "key": BASE64.encode(key), "value": BASE64.encode(value.to_be_bytes()) })
}

fn decode_value(value: &str) -> u64 {
    let bytes = BASE64.decode(value).expect("base64");
    u64::from_be_bytes(bytes.try_into().expect("8 bytes"))
}

async fn get(node: &Peer, key: &str, reads: Reads) -> io::Result<Option<u64>> {
    let body = json!({ "key": BASE64.encode(key), "serializable": reads == Reads::Serializable });
    let response = post(node, "kv/range", body).await?;
    Ok(response["kvs"][0]["value"].as_str().map(decode_value))
}

async fn put(node: &Peer, key: &str, value: u64) -> io::Result<()> {
    post(node, "kv/put", encode_entry(key, value)).await?;
    Ok(())
}

async fn compare_and_set(node: &Peer, key: &str, old: u64, new: u64) -> io::Result<bool> {
    let mut comparison = encode_entry(key, old);
    comparison["target"] = "VALUE".into();
    let update = json!({ "requestPut": encode_entry(key, new) });
    let body = json!({ "compare": [comparison], "success": [update] });
    let response = post(node, "kv/txn", body).await?;
    Ok(response["succeeded"] == true)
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

/// The nemesis must wait for this, because a member that is killed before it has joined cannot
/// start again.
async fn until_all_have_joined(nodes: &Nodes) -> peer::Result {
    for node in nodes {
        eventually(DEADLINE, || put(node, "joined", 1)).await?;
    }
    Ok(())
}

fn new_history() -> History<Registers<u64>> {
    History::new().interval(Duration::from_millis(200))
}

/// In each round a client reads a key, and then may change it.
async fn workload(history: &History<Registers<u64>>, nodes: &Nodes, reads: Reads) -> peer::Result {
    let clients = history.clients(6, async |client| {
        let node = &nodes[client.rank() % nodes.len()];
        let key = client.key();
        let new = client.unique();

        let read = client.read(&key, get(node, &key, reads)).await;
        let choice = client.random(3);
        match (choice, read) {
            (0, Some(Some(old))) => {
                let request = compare_and_set(node, &key, old, new);
                client.compare_and_set(&key, Some(old), new, request).await;
            }
            (1, _) => {
                client.write(&key, new, put(node, &key, new)).await;
            }
            _ => {}
        }
    });
    clients.await
}

#[peer_group]
mod with_networks {
    use super::*;

    #[init_per_group]
    async fn needs_networks() {
        support::needs::networks().await;
    }

    #[peer_test(
        nodes = 3,
        network,
        own_dirs,
        program = |_| etcd_program("etcd"),
        args = |member| arguments_with_quick_elections(member),
        shutdown = Shutdown::HaltWithin(Duration::from_secs(1)),
        timetrap = "2m"
    )]
    #[ignore = "slow: runs etcd under the nemesis"]
    async fn serializable_reads_are_stale(nodes: Nodes) -> peer::Result {
        until_all_have_joined(&nodes).await?;
        let history = new_history();

        let nemesis = Nemesis::new(&nodes)
            .role("leader", || leader(&nodes))
            .faults([Fault::isolate().of("leader")]);
        let workload = workload(&history, &nodes, Reads::Serializable);
        let is_invalid = async || matches!(history.verdict(), Verdict::Invalid(_));
        tokio::select! {
            ran = nemesis.run(Duration::from_secs(60), workload) => ran?,
            found = eventually(peer::UNLIMITED, is_invalid) => found?,
        }

        assert!(is_invalid().await, "no read was stale");
        says(history.check().await.unwrap_err(), &["read → "]);
        Ok(())
    }
}

#[peer_group]
mod with_networks_and_disks {
    use super::*;

    #[init_per_group]
    async fn needs_networks_and_disks() {
        support::needs::networks().await;
        support::needs::disks().await;
    }

    #[peer_test(
        nodes = 3,
        network,
        disks,
        program = |_| etcd_program("etcd"),
        args = |member| arguments_with_quick_elections(member),
        shutdown = Shutdown::HaltWithin(Duration::from_secs(1)),
        timetrap = "30m"
    )]
    #[ignore = "slow: runs etcd under the nemesis"]
    async fn default_reads_are_linearizable(nodes: Nodes) -> peer::Result {
        let seconds = std::env::var("NEMESIS_SECONDS").map_or(Ok(10), |seconds| seconds.parse())?;
        until_all_have_joined(&nodes).await?;
        let history = new_history();

        let workload = workload(&history, &nodes, Reads::Default);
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
            .run(Duration::from_secs(seconds), workload)
            .await?;
        history.check().await
    }
}
