//! A server that uses each part of `peer-node`.

use peer_node::{Address, remote};

#[remote]
fn name() -> String {
    peer_node::name()
}

/// Doubles the next number in the mailbox `numbers`, and sends the result to an address and to a
/// named mailbox.
#[remote]
async fn double(reply: Address<u32>) -> peer_node::Result {
    let number = peer_node::mailbox::<u32>("numbers").recv().await?;
    reply.send(2 * number);
    peer_node::origin()
        .ok_or("not a node")?
        .send("doubled", 2 * number);
    Ok(())
}

#[remote]
fn meet() -> peer_node::Result {
    Ok(peer_node::barrier("met").wait()?)
}

#[remote]
async fn wait_for_stop() {
    peer_node::stopping().await; // waits here
}

#[remote]
fn abort() {
    std::process::abort(); // aborts here
}

fn main() {
    let node = peer_node::enter_booting();
    if !peer_node::is_node() {
        let error = peer_node::barrier("met")
            .wait()
            .expect_err("there is no other participant");
        return println!("{error}");
    }
    peer_node::on_stop(|| println!("stopped in order"));
    node.started();
    loop {
        std::thread::park();
    }
}
