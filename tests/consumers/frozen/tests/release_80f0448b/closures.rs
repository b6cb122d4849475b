//! Calls of closures and generic functions, and calls of several peers.

use std::error::Error;

use peer::prelude::*;
use peer::ErrorKind;

use crate::support::LONG;

fn first<T>(items: Vec<T>) -> Option<T> {
    items.into_iter().next()
}

#[remote]
async fn double(number: u32) -> u32 {
    2 * number
}

#[remote]
fn parse(text: String) -> Result<u32, Box<dyn Error + Send + Sync>> {
    Ok(text.parse()?)
}

#[peer_test(nodes = 1, strict)]
async fn closures_and_functions_run_in_the_node(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];

    assert_eq!(node.call(async || std::process::id(), ()).timeout(LONG).await?, node.os_pid().unwrap());
    assert_eq!(node.call(|a: u32, b: u32| a + b, (1, 2)).timeout(LONG).await?, 3);
    assert_eq!(node.call(async |text: String| text.len(), ("tea".to_owned(),)).timeout(LONG).await?, 3);
    assert_eq!(node.call(first::<char>, (vec!['a', 'b'],)).timeout(LONG).await?, Some('a'));
    assert_eq!(node.call(double, (4,)).timeout(LONG).await?, 8);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn only_an_error_without_serde_fails_its_call(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    let parse_with_ok = |text: String| peer::ok(text.parse::<u32>()?);

    assert_eq!(node.call(parse_with_ok, ("7".to_owned(),)).timeout(LONG).await?, 7);
    let error = node.call(parse_with_ok, ("x".to_owned(),)).timeout(LONG).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Returned);

    assert_eq!(node.call(parse, ("7".to_owned(),)).timeout(LONG).await?, 7);
    let error = node.call(parse, ("x".to_owned(),)).timeout(LONG).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Returned);

    assert_eq!(node.call(|| Err::<(), u8>(3), ()).timeout(LONG).await?, Err(3));
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_panic_fails_only_its_call(nodes: Nodes) -> peer::Result {
    let check = |number: u32| assert!(number > 0, "on purpose");

    let error = nodes[0].call(check, (0,)).timeout(LONG).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Panic);
    assert_eq!(error.panic().map(|panic| panic.message()), Some("on purpose"));

    Ok(nodes[0].call(check, (1,)).timeout(LONG).await?)
}

#[peer_test(nodes = 1, strict)]
async fn a_closure_can_be_cast(nodes: Nodes) -> peer::Result {
    let replies = mailbox::<u8>("replies");
    nodes[0].cast(|address: peer::Address<u8>| address.send(7), (replies.address(),));

    assert_eq!(replies.recv_within(LONG).await?, 7);
    Ok(())
}

#[peer_test(nodes = 3)]
async fn any_selection_of_peers_can_be_called(nodes: Nodes) -> peer::Result {
    let names = [&nodes[2], &nodes[0]].call_all(|| peer::node::name().to_string(), ()).timeout(LONG).await?;
    assert_eq!(names, [nodes[2].node(), nodes[0].node()]);

    nodes[0].kill().await?;
    let answers = nodes[..2].try_call_all(double, (1,)).timeout(LONG).await;
    assert!(answers[0].is_err());
    assert_eq!(answers[1].as_ref().ok(), Some(&2));

    assert_eq!(nodes[1..].agree(LONG, |leader: u8| Some(leader), (1,)).await?, Some(1));
    Ok(())
}

#[remote]
fn remember(rank: usize) {
    std::env::set_var("RANK", rank.to_string());
}

#[peer_test(nodes = 2, each = |node, rank| node.call(remember, (rank,)).timeout(LONG))]
async fn a_closure_prepares_each_node_also_after_a_restart(nodes: Nodes) -> peer::Result {
    nodes[1].restart().await?;

    let ranks = nodes.call_all(|| peer::ok(std::env::var("RANK")?), ()).timeout(LONG).await?;
    assert_eq!(ranks, ["0", "1"]);
    Ok(())
}
