//! A server on `peer-node` alone, which builds with c6cca3dc and every later release.
//! `tests/release_c6cca3dc/server.rs` starts it.

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};

use peer_node::{remote, Address};

#[remote]
fn crash() {
    std::process::abort()
}

#[remote]
fn break_down() {
    panic!("the server broke down");
}

#[remote]
fn parse(text: String) -> peer_node::Result<u32> {
    Ok(text.parse()?)
}

#[remote]
fn exit_with(status: i32) {
    peer_node::halt(status)
}

#[remote]
fn identity() -> (String, Option<String>, Vec<OsString>, IpAddr, SocketAddr) {
    let origin = peer_node::origin().map(|origin| origin.name());
    (peer_node::name(), origin, peer_node::args(), peer_node::ip(), peer_node::addr(7))
}

#[remote]
fn inbox() -> Address<u32> {
    peer_node::mailbox("numbers").address()
}

/// Doubles the next number in the mailbox `numbers`, and sends the result to an address and to a named mailbox.
#[remote]
async fn double(reply: Address<u32>) -> peer_node::Result {
    let number: u32 = peer_node::mailbox("numbers").recv_within(peer_node::UNLIMITED).await?;
    reply.send(2 * number);
    peer_node::origin().ok_or("not a node")?.send("doubled", 2 * number);
    Ok(())
}

#[remote]
fn meet() -> peer_node::Result {
    Ok(peer_node::block_on(peer_node::barrier("met").parties(2))?)
}

#[remote]
fn now() -> std::time::SystemTime {
    std::time::SystemTime::now()
}

fn main() {
    let node = peer_node::enter_booting();
    if !peer_node::is_node() {
        return println!("not a node");
    }
    if peer_node::args() == ["--stopping"] {
        let stopping = peer_node::stopping();
        node.started();
        peer_node::block_on(stopping);
        return println!("main has returned");
    }
    peer_node::on_stop(|| println!("the hook has run"));
    node.started();
    loop {
        std::thread::park();
    }
}
