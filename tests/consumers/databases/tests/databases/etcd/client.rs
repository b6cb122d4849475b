//! Calls the JSON gateway of etcd.

use std::io;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use peer::prelude::*;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::DEADLINE;

/// How long a request waits for a reply. A member without a leader would hold it for several
/// seconds.
const SILENCE: Duration = Duration::from_secs(1);

pub async fn get(node: &Peer, key: &str) -> io::Result<Option<u64>> {
    let reply = post(node, "kv/range", json!({ "key": BASE64.encode(key) })).await?;
    let decode = |value| {
        let bytes = BASE64.decode(value).expect("base64");
        u64::from_be_bytes(bytes.try_into().expect("8 bytes"))
    };
    Ok(reply["kvs"][0]["value"].as_str().map(decode))
}

pub async fn put(node: &Peer, key: &str, value: u64) -> io::Result<()> {
    let pair = json!({ "key": BASE64.encode(key), "value": BASE64.encode(value.to_be_bytes()) });
    post(node, "kv/put", pair).await.map(drop)
}

/// Asks the other members in turn to remove `node`. Returns whether one of them was cut off, and
/// missed the removal.
pub async fn remove(nodes: &[Peer], node: &Peer) -> peer::Result<bool> {
    let status = eventually(DEADLINE, || post(node, "maintenance/status", json!({}))).await?;
    let request = json!({ "ID": status["header"]["member_id"] });
    eventually(DEADLINE, || {
        change(nodes, node, "remove", &request, "member not found")
    })
    .await?;
    for other in others(nodes, node) {
        if get(other, "any").await.is_err() && entry(other, node).await.is_ok() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Adds `node` as a new member. Then waits until all others know it, because it exits if it asks
/// one that does not.
pub async fn add(nodes: &[Peer], node: &Peer) -> peer::Result {
    let request = json!({ "peerURLs": [peer_url(node)] });
    eventually(DEADLINE, || {
        change(nodes, node, "add", &request, "Peer URLs already exists")
    })
    .await?;
    for other in others(nodes, node) {
        // A member has no name before its first start.
        eventually(DEADLINE, async || {
            entry(other, node)
                .await
                .is_ok_and(|it| it["name"].is_null())
        })
        .await?;
    }
    Ok(())
}

/// `repeated` is the error which says that an earlier attempt has taken effect.
async fn change(
    nodes: &[Peer],
    node: &Peer,
    verb: &str,
    request: &Value,
    repeated: &str,
) -> io::Result<()> {
    let mut errors = Vec::new();
    for other in others(nodes, node) {
        match post(other, &format!("cluster/member/{verb}"), request.clone()).await {
            Err(error) if !error.to_string().contains(repeated) => errors.push(error.to_string()),
            _ => return Ok(()),
        }
    }
    Err(io::Error::other(errors.join("; ")))
}

/// Returns the entry for `node` in the member list of `asked`, which may be stale.
async fn entry(asked: &Peer, node: &Peer) -> io::Result<Value> {
    let list = post(asked, "cluster/member/list", json!({})).await?;
    let found = list["members"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|member| member["peerURLs"][0] == peer_url(node));
    found
        .cloned()
        .ok_or_else(|| io::Error::other("no such member"))
}

fn others<'a>(nodes: &'a [Peer], node: &Peer) -> Vec<&'a Peer> {
    nodes
        .iter()
        .filter(|other| other.ip() != node.ip())
        .collect()
}

fn peer_url(node: &Peer) -> String {
    format!("http://{}", node.addr(2380))
}

async fn post(node: &Peer, path: &str, body: Value) -> io::Result<Value> {
    let mut stream = TcpStream::connect(node.addr(2379)).await?;
    let body = body.to_string();
    let request = format!(
        "POST /v3/{path} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await?;

    let mut reply = String::new();
    timeout(SILENCE, stream.read_to_string(&mut reply)).await??;
    match reply.split_once("\r\n\r\n") {
        Some((head, body)) if head.contains(" 200 OK") => Ok(serde_json::from_str(body)?),
        _ => Err(io::Error::other(reply)),
    }
}
