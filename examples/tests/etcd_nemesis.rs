//! Checks that etcd is linearizable during kills, pauses, partitions and power losses.
//!
//! Needs the feature `faults`, `etcd`, `base64`, `serde_json`, and `tokio` with the features `net`
//! and `io-util`.

use std::io;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use peer::history::{History, Registers};
use peer::nemesis::Nemesis;
use peer::prelude::*;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[peer_test(
    nodes = 3,
    network,
    disks,
    strict,
    program = "etcd",
    args = |node| arguments(node),
    ready = Ready::Line("ready to serve client requests"),
    timetrap = "3m"
)]
async fn it_is_linearizable(nodes: Nodes) -> peer::Result {
    let history = History::<Registers<u64>>::new().interval(Duration::from_millis(200));
    let workload = history.clients(3, async |client| {
        let node = &nodes[client.rank()];
        let key = client.key();
        let value = client.unique();
        client.read(&key, get(node, &key)).await;
        client.write(&key, value, put(node, &key, value)).await;
    });

    Nemesis::new(&nodes)
        .role("leader", || leader(&nodes))
        .run(Duration::from_secs(15), workload)
        .await?;
    history.check().await
}

fn arguments(node: &peer::Member) -> Vec<String> {
    let members: Vec<_> = node
        .all()
        .map(|member| format!("m{}=http://{}", member.rank(), member.addr(2380)))
        .collect();
    vec![
        format!("--name=m{}", node.rank()),
        format!("--initial-cluster={}", members.join(",")),
        format!("--listen-peer-urls=http://{}", node.addr(2380)),
        format!("--initial-advertise-peer-urls=http://{}", node.addr(2380)),
        format!("--listen-client-urls=http://{}", node.addr(2379)),
        format!("--advertise-client-urls=http://{}", node.addr(2379)),
    ]
}

/// Returns the member that considers itself the leader.
async fn leader(nodes: &Nodes) -> Option<&Peer> {
    for node in nodes {
        let status = post(node, "maintenance/status", json!({})).await;
        if status.is_ok_and(|status| status["leader"] == status["header"]["member_id"]) {
            return Some(node);
        }
    }
    None
}

async fn get(node: &Peer, key: &str) -> peer::Result<Option<u64>> {
    let reply = post(node, "kv/range", json!({ "key": BASE64.encode(key) })).await?;
    let Some(value) = reply["kvs"][0]["value"].as_str() else {
        return Ok(None);
    };
    let digits = String::from_utf8(BASE64.decode(value)?)?;
    Ok(Some(digits.parse()?))
}

async fn put(node: &Peer, key: &str, value: u64) -> io::Result<()> {
    let pair = json!({ "key": BASE64.encode(key), "value": BASE64.encode(value.to_string()) });
    post(node, "kv/put", pair).await?;
    Ok(())
}

/// Sends a request to the JSON gateway, whose keys and values are Base64.
async fn post(node: &Peer, method: &str, body: Value) -> io::Result<Value> {
    let body = body.to_string();
    let request = format!(
        "POST /v3/{method} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = tokio::net::TcpStream::connect(node.addr(2379)).await?;
    stream.write_all(request.as_bytes()).await?;

    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;
    match reply.split_once("\r\n\r\n") {
        Some((head, body)) if head.contains(" 200 OK") => Ok(serde_json::from_str(body)?),
        _ => Err(io::Error::other(reply)),
    }
}
