//! A server on `peer-node` and serde, which builds with 5c6e9f81 and every later release.
//! `tests/release_5c6e9f81/server.rs` starts it, and has its own copies of these types.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::net::SocketAddr;
use std::time::Duration;

use peer_node::{mailbox, remote, Address, UNLIMITED};
use serde::{Deserialize, Serialize};

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Key {
    shard: u8,
    name: String,
}

#[derive(Debug, Serialize, Deserialize)]
enum Command {
    Flush,
    Delete(Key),
    Move(u8, SocketAddr),
    Put { key: Key, value: Vec<u8>, lifetime: Option<Duration> },
}

#[derive(Debug, Serialize, Deserialize)]
struct Batch {
    id: u128,
    offset: i64,
    commands: Vec<Command>,
    versions: BTreeMap<Key, u64>,
    leader: Option<SocketAddr>,
    token: CString,
}

#[derive(Deserialize)]
struct Request {
    batch: Batch,
    reply: Address<(String, Batch)>,
}

#[derive(Serialize, Deserialize)]
enum Refusal {
    NotLeader { leader: SocketAddr },
}

/// Returns the batch with its `Debug` text, which shows what has arrived here.
#[remote]
fn describe(batch: Batch) -> (String, Batch) {
    (format!("{batch:?}"), batch)
}

#[remote]
fn reverse(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.reverse();
    bytes
}

#[remote]
fn with_port(address: SocketAddr, port: Option<u16>) -> Option<SocketAddr> {
    port.map(|port| SocketAddr::new(address.ip(), port))
}

#[remote]
fn negate(number: f64) -> f64 {
    -number
}

#[remote]
fn propose(leader: Option<SocketAddr>) -> Result<u64, Refusal> {
    match leader {
        Some(leader) => Err(Refusal::NotLeader { leader }),
        None => Ok(1),
    }
}

#[remote]
fn parse(text: String) -> peer_node::Result<u32> {
    Ok(text.parse()?)
}

#[remote]
fn break_down() {
    panic!("the server broke down");
}

#[remote]
fn exit_with(status: i32) {
    peer_node::halt(status)
}

#[remote]
fn inbox() -> Address<Batch> {
    mailbox("batches").address()
}

#[remote]
async fn receive() -> peer_node::Result<Batch> {
    Ok(mailbox("batches").recv_within(UNLIMITED).await?)
}

#[remote]
fn send_to(address: Address<Batch>, batch: Batch) {
    address.send(batch);
}

#[remote]
fn send_to_origin(name: String, batch: Batch) -> peer_node::Result {
    let origin = peer_node::origin().ok_or("not a node")?;
    origin.send(name.as_str(), batch);
    Ok(())
}

#[remote]
fn return_address(address: Address<Batch>) -> Address<Batch> {
    address
}

#[remote]
async fn answer_request() -> peer_node::Result {
    let request: Request = mailbox("requests").recv_within(UNLIMITED).await?;
    request.reply.send(describe(request.batch));
    Ok(())
}

fn main() {
    let node = peer_node::enter_booting();
    if !peer_node::is_node() {
        println!("not a node");
        return;
    }

    let stopping = peer_node::stopping();
    node.started();

    peer_node::block_on(stopping);
    println!("main has returned");
}
