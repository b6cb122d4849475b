//! Starts `src/bin/server_80f0448b.rs`, or the build of it with an older `peer-node` that `SERVER_80F0448B` names.

use peer::prelude::*;
use peer::{Address, ErrorKind};

use crate::support::LONG;
use crate::values::{batch, Batch};

const MODULE: &str = "server_80f0448b";

fn server() -> String {
    std::env::var("SERVER_80F0448B").unwrap_or_else(|_| env!("CARGO_BIN_EXE_server_80f0448b").to_owned())
}

/// A batch that the server has received, and its `Debug` text there.
type Described = (String, Batch);

#[track_caller]
fn assert_unchanged((arrived, returned): Described) {
    assert_eq!(arrived, format!("{:?}", batch()));
    assert_eq!(returned, batch());
}

async fn forward(server: &Peer, address: Address<Described>) -> peer::Result {
    Ok(server.apply(MODULE, "forward_to", (address,)).timeout(LONG).await?)
}

#[peer_test(nodes = 1, exec = server(), strict)]
async fn arguments_and_results_arrive_unchanged(nodes: Nodes) -> peer::Result {
    assert_unchanged(nodes[0].apply(MODULE, "describe", (batch(),)).timeout(LONG).await?);
    Ok(())
}

#[peer_test(nodes = 1, exec = server(), connection = "tcp", strict)]
async fn messages_arrive_unchanged(nodes: Nodes) -> peer::Result {
    let replies = mailbox::<Described>("replies");
    nodes[0].send("batches", batch());
    forward(&nodes[0], replies.address()).await?;

    assert_unchanged(replies.recv_within(LONG).await?);
    Ok(())
}

#[peer_test(weight = 2, strict)]
async fn exchanges_messages_with_a_node_of_the_test_executable() -> peer::Result {
    let server = ct_peer!({ exec: server() }).await?;
    let node = ct_peer!().await?;

    let inbox: Address<Batch> = server.apply(MODULE, "inbox", ()).timeout(LONG).await?;
    node.call(|inbox: Address<Batch>| inbox.send(batch()), (inbox,)).timeout(LONG).await?;
    let replies = node.call(|| mailbox::<Described>("replies").address(), ()).timeout(LONG).await?;
    forward(&server, replies).await?;

    let receive = async || peer::ok(mailbox::<Described>("replies").recv_within(LONG).await?);
    assert_unchanged(node.call(receive, ()).timeout(LONG).await?);
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn takes_and_returns_similar_types(nodes: Nodes) -> peer::Result {
    let count: u8 = nodes[0].apply(MODULE, "count", ("tea", [1, 2], 10)).timeout(LONG).await?;

    assert_eq!(count, 15);
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn a_boxed_error_a_wrong_type_and_a_closure_fail_only_their_calls(nodes: Nodes) -> peer::Result {
    let error = nodes[0].apply::<u32, _>(MODULE, "parse", ("x",)).timeout(LONG).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Returned);

    let error = nodes[0].apply::<u32, _>(MODULE, "parse", (true,)).timeout(LONG).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::BadArg);

    let error = nodes[0].call(|| 1, ()).timeout(LONG).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Undef);

    let number: u32 = nodes[0].apply(MODULE, "parse", ("7",)).timeout(LONG).await?;
    assert_eq!(number, 7);
    Ok(())
}
