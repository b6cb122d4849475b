//! The ways to use `call_all` and its relatives, and lists as the answers of `eventually`.

use std::future::Future;
use std::pin::{pin, Pin};
use std::sync::atomic::{AtomicU64, Ordering};

use peer::prelude::*;
use peer::Error;
use tokio::time::timeout;

use crate::support::{ms, LONG};

type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
type AllResult = Result<Vec<u64>, Error>;
type EachResult = Vec<Result<u64, Error>>;

/// Adds to the counter of this node, and returns the sum.
#[remote]
fn add(amount: u64) -> u64 {
    static COUNTER: AtomicU64 = AtomicU64::new(0);
    COUNTER.fetch_add(amount, Ordering::SeqCst) + amount
}

#[remote]
fn double(number: u64) -> u64 {
    2 * number
}

#[remote]
async fn fail_on(node: String) -> peer::Result<u64> {
    if peer::node::name() == node {
        return Err("on purpose".into());
    }
    Ok(7)
}

#[remote]
async fn never_return() {
    std::future::pending().await
}

#[remote]
fn flags() -> Vec<bool> {
    vec![true, false]
}

fn unwrap_each(results: EachResult) -> Vec<u64> {
    results.into_iter().map(Result::unwrap).collect()
}

#[peer_test(nodes = 2, strict)]
async fn results_have_the_order_of_the_nodes(nodes: Nodes) -> peer::Result {
    nodes[1].call(add, (10,)).timeout(LONG).await?;

    let sums: Vec<u64> = nodes.call_all(add, (1,)).await?;
    assert_eq!(sums, [1, 11]);
    assert_eq!(nodes.call_all_within(LONG, add, (1,)).await?, [2, 12]);
    assert_eq!(unwrap_each(nodes.try_call_all(add, (1,)).await), [3, 13]);
    assert_eq!(unwrap_each(nodes.try_call_all_within(LONG, add, (1,)).await), [4, 14]);
    Ok(())
}

#[peer_test(nodes = 2, strict)]
async fn the_error_of_one_node_is_returned(nodes: Nodes) {
    let second = nodes[1].node().to_string();

    let error = nodes.call_all(fail_on, (second.clone(),)).await.unwrap_err();
    assert!(error.is_returned(), "{error}");

    let results = nodes.try_call_all(fail_on, (second,)).await;
    assert!(matches!(&results[..], [Ok(7), Err(error)] if error.is_returned()), "{results:?}");
}

#[peer_test(nodes = 1)]
async fn calls_time_out(nodes: Nodes) {
    let error = nodes.call_all_within(ms(10), never_return, ()).await.unwrap_err();
    assert!(error.is_timeout(), "{error}");

    let results = nodes.try_call_all_within(ms(10), never_return, ()).await;
    assert!(matches!(&results[..], [Err(error)] if error.is_timeout()), "{results:?}");
}

#[peer_test(nodes = 2, strict)]
async fn inside_a_timeout_of_tokio(nodes: Nodes) -> peer::Result {
    assert_eq!(timeout(LONG, nodes.call_all(double, (1,))).await??, [2, 2]);
    assert_eq!(timeout(LONG, nodes.call_all_within(LONG, double, (2,))).await??, [4, 4]);

    let results = timeout(LONG, nodes.try_call_all(double, (3,))).await?;
    assert_eq!(unwrap_each(results), [6, 6]);

    let results = timeout(LONG, nodes.try_call_all_within(LONG, double, (4,))).await?;
    assert_eq!(unwrap_each(results), [8, 8]);
    Ok(())
}

#[peer_test(nodes = 2, strict)]
async fn inside_a_spawned_task(nodes: Nodes) -> peer::Result {
    let task = tokio::spawn(async move {
        assert_eq!(unwrap_each(nodes.try_call_all(double, (1,)).await), [2, 2]);
        assert_eq!(unwrap_each(nodes.try_call_all_within(LONG, double, (2,)).await), [4, 4]);
        assert_eq!(nodes.call_all_within(LONG, double, (3,)).await?, [6, 6]);
        nodes.call_all(fail_on, ("no node".to_owned(),)).await
    });

    assert_eq!(task.await??, [7, 7]);
    Ok(())
}

#[peer_test(nodes = 2, strict)]
async fn boxed(nodes: Nodes) -> peer::Result {
    let calls: [Boxed<AllResult>; 2] =
        [Box::pin(nodes.call_all(double, (1,))), Box::pin(nodes.call_all_within(LONG, double, (1,)))];
    for call in calls {
        assert_eq!(call.await?, [2, 2]);
    }

    let calls: [Boxed<EachResult>; 2] =
        [Box::pin(nodes.try_call_all(double, (2,))), Box::pin(nodes.try_call_all_within(LONG, double, (2,)))];
    for call in calls {
        assert_eq!(unwrap_each(call.await), [4, 4]);
    }
    Ok(())
}

#[peer_test(nodes = 2, strict)]
async fn by_their_paths(nodes: Nodes) -> peer::Result {
    assert_eq!(Nodes::call_all(&nodes, double, (1,)).await?, [2, 2]);
    assert_eq!(Nodes::call_all_within(&nodes, LONG, double, (2,)).await?, [4, 4]);
    assert_eq!(unwrap_each(Nodes::try_call_all(&nodes, double, (3,)).await), [6, 6]);
    assert_eq!(unwrap_each(Nodes::try_call_all_within(&nodes, LONG, double, (4,)).await), [8, 8]);
    Ok(())
}

#[peer_test(nodes = 2, strict)]
async fn pinned_and_joined(nodes: Nodes) -> peer::Result {
    let mut pinned = pin!(nodes.call_all(double, (1,)));
    let (all, each) = tokio::join!(&mut pinned, nodes.try_call_all(double, (2,)));

    assert_eq!(all?, [2, 2]);
    assert_eq!(unwrap_each(each), [4, 4]);
    Ok(())
}

#[peer_test(nodes = 2, strict)]
fn in_a_synchronous_test(nodes: Nodes) -> peer::Result {
    assert_eq!(peer::block_on(nodes.call_all(double, (1,)))?, [2, 2]);
    Ok(())
}

#[peer_test(nodes = 2, strict)]
async fn calls_are_sent_when_they_are_awaited(nodes: Nodes) -> peer::Result {
    let later = nodes.call_all(add, (10,));

    assert_eq!(nodes.call_all(add, (1,)).await?, [1, 1]);
    assert_eq!(later.await?, [11, 11]);
    Ok(())
}

#[peer_test(nodes = 2, strict)]
async fn eventually_returns_the_numbers_of_all_nodes(nodes: Nodes) -> peer::Result {
    let numbers: Vec<u64> = eventually(LONG, || nodes.call_all(double, (0,))).await?;
    assert_eq!(numbers, [0, 0]);

    let numbers: Vec<u64> = eventually(LONG, async || nodes.call_all(double, (1,)).await).await?;
    assert_eq!(numbers, [2, 2]);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn eventually_returns_the_flags_of_a_single_call(nodes: Nodes) -> peer::Result {
    let found: Vec<bool> = eventually(LONG, || nodes[0].call(flags, ())).await?;
    assert_eq!(found, [true, false]);
    Ok(())
}

#[peer_test(strict)]
async fn eventually_returns_local_flags() -> peer::Result {
    let found: Vec<bool> = eventually(LONG, async || Ok::<_, Error>(vec![true, false])).await?;
    assert_eq!(found, [true, false]);

    let found: Vec<bool> = eventually(LONG, async || Some(vec![false])).await?;
    assert_eq!(found, [false]);
    Ok(())
}

fn _returned_from_a_helper(nodes: &Nodes) -> impl Future<Output = AllResult> + Send + '_ {
    nodes.call_all::<_, (u64,), _>(double, (1,))
}
