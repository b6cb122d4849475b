//! An error does not count as lost if the test receives it, or has caused it by ending a node.
//! These tests are strict.

use peer::Address;
use peer::prelude::*;
use serde::Serialize;
use support::{DEADLINE, SHORT, sent};

#[remote]
fn fail() -> peer::Result {
    Err("the port is taken".into())
}

#[remote]
fn panic() -> peer::Result {
    panic!("two leaders");
}

/// Returns an error as an ordinary value.
#[remote]
fn refuse() -> Result<(), String> {
    Err("the port is taken".to_owned())
}

/// Fails when a message arrives in the mailbox `orders`.
#[remote]
async fn fail_on_order() -> peer::Result {
    mailbox::<()>("orders").recv_within(peer::UNLIMITED).await?;
    fail()
}

#[peer_test(nodes = 1, strict)]
async fn an_error_that_the_test_receives_is_silent(nodes: Nodes) -> peer::Result {
    let node = nodes[0].clone();
    node.call(fail, ()).await.unwrap_err();

    // A task passes the error on.
    tokio::spawn(node.call(panic, ())).await?.unwrap_err();
    tokio::spawn(node.call(refuse, ())).await??.unwrap_err();
    tokio::spawn(nodes.call_all(fail, ())).await?.unwrap_err();

    // A task handles the error of a call that the test has made, and of one of its own.
    let call = node.call(fail, ());
    let task = tokio::spawn(async { call.await.unwrap_err().is_returned() });
    assert!(task.await?);
    let task = tokio::spawn(async move { node.call(fail, ()).await.is_err() });
    assert!(task.await?);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_local_task_receives_its_own_error(nodes: Nodes) {
    let tasks = tokio::task::LocalSet::new();
    let task = tasks.spawn_local(async move { nodes[0].call(fail, ()).await.is_err() });
    assert!(tasks.run_until(task).await.unwrap());
}

#[peer_test(nodes = 1, strict)]
async fn the_attempt_that_eventually_gives_up_is_silent(nodes: Nodes) {
    let result = eventually(SHORT, || nodes[0].call(fail_on_order, ())).await;
    assert!(result.unwrap_err().is_timeout());
    nodes[0].send("orders", ());
}

#[remote]
fn open_inbox() -> Address<Vec<u8>> {
    mailbox("bytes").address()
}

#[remote]
fn send_byte(to: Address<Vec<u8>>) {
    to.send(vec![0]);
}

#[peer_test(nodes = 3, strict)]
async fn a_node_that_the_test_has_ended_causes_no_warning(nodes: Nodes) -> peer::Result {
    let sender = &nodes[0];
    let inboxes = nodes[1..].call_all(open_inbox, ()).await?;
    let task = tokio::spawn(sent(nodes[1].call(fail_on_order, ())));
    nodes[1].kill().await?;
    nodes[2].stop().await?;
    eventually(DEADLINE, async || task.is_finished()).await?;

    for (node, inbox) in nodes[1..].iter().zip(inboxes) {
        node.cast(fail, ());
        node.send("orders", ());
        sender.call(send_byte, (inbox.clone(),)).await?;

        // The address belongs to the process that has ended.
        node.restart().await?;
        inbox.send(Vec::new());
        sender.call(send_byte, (inbox,)).await?;
    }
    Ok(())
}

#[derive(Serialize)]
enum Unencodable {
    #[serde(skip)]
    Secret,
}

/// Fails when its node stops. The stop then sends a message that cannot be encoded.
#[remote]
async fn fail_at_stop(ready: Address<()>) -> peer::Result {
    let (failing, has_failed) = std::sync::mpsc::channel::<()>();
    let (stop, is_stopping) = tokio::sync::oneshot::channel::<()>();
    peer::node::on_stop(move || {
        drop(stop);
        has_failed.recv().unwrap_err();
        let origin = peer::node::origin().unwrap();
        origin.send("orders", Unencodable::Secret);
    });
    ready.send(());

    is_stopping.await.unwrap_err();
    drop(failing);
    fail()
}

#[peer_test(strict)]
async fn an_error_that_the_final_stop_causes_is_silent() -> peer::Result {
    let ready = mailbox("ready");
    let node = ct_peer!({ shutdown: Shutdown::Graceful(DEADLINE) }).await?;
    node.cast(fail_at_stop, (ready.address(),));
    Ok(ready.recv().await?)
}
