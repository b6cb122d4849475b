//! A server on `peer-node` and serde, which builds with 80f0448b and every later release.
//! `tests/release_80f0448b/server.rs` starts it, and `values.rs` beside that file has its own copies of these types.

use std::collections::BTreeMap;
use std::error::Error;
use std::ffi::CString;
use std::net::SocketAddr;

use peer_node::{mailbox, remote, Address, UNLIMITED};
use serde::{Deserialize, Serialize};

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Key(u8, String);

#[derive(Debug, Serialize, Deserialize)]
struct Marker;

#[derive(Debug, Serialize, Deserialize)]
enum Command {
    Flush,
    Delete(Key),
    Move(u8, char),
    Put { value: Vec<u8>, token: CString },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Role {
    Leader,
    Follower {
        leader: SocketAddr,
        #[serde(flatten)]
        terms: BTreeMap<String, u64>,
    },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Id {
    Number(i32),
    Name(String),
}

#[derive(Debug, Serialize, Deserialize)]
struct Batch {
    unsigned: (u8, u16, u32, u64, u128),
    signed: (i8, i16, i32, i64, i128),
    floats: (f32, f64),
    flags: [bool; 2],
    owners: Vec<Option<Option<String>>>,
    marker: Option<Marker>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    #[serde(rename = "all commands")]
    commands: Vec<Command>,
    versions: BTreeMap<Key, u64>,
    roles: Vec<Role>,
    ids: Vec<Id>,
}

/// Returns the batch with its `Debug` text, which shows what has arrived here.
#[remote]
fn describe(batch: Batch) -> (String, Batch) {
    (format!("{batch:?}"), batch)
}

/// The test sends other types than those of the parameters.
#[remote]
fn count(text: String, bytes: Vec<u8>, extra: Option<u64>) -> u64 {
    (text.len() + bytes.len()) as u64 + extra.unwrap_or_default()
}

#[remote]
fn parse(text: String) -> Result<u32, Box<dyn Error + Send + Sync>> {
    Ok(text.parse()?)
}

#[remote]
fn inbox() -> Address<Batch> {
    mailbox("batches").address()
}

#[remote]
async fn forward_to(address: Address<(String, Batch)>) -> peer_node::Result {
    let batch = mailbox("batches").recv_within(UNLIMITED).await?;
    address.send(describe(batch));
    Ok(())
}

fn main() {
    let node = peer_node::enter_booting();
    let stopping = peer_node::stopping();
    node.started();

    peer_node::block_on(stopping);
}
