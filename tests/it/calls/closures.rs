//! Closures and functions without `#[remote]` in `call`, `cast` and `call_all`.

use std::future::pending;
use std::rc::Rc;

use peer::prelude::*;
use peer::{Address, ErrorKind};
use support::{CONNECTIONS, DEADLINE, SHORT, goes_on, says, sent, server};

fn width<T>() -> usize {
    size_of::<T>()
}

async fn parsed<T: std::str::FromStr>(text: String) -> Option<T> {
    tokio::task::yield_now().await;
    text.parse().ok()
}

#[remote]
async fn double(n: u32) -> u32 {
    2 * n
}

#[remote]
fn spawn_without_runtime() {
    tokio::spawn(async {});
}

#[peer_test]
async fn closures_run_in_the_node() -> peer::Result {
    for connection in CONNECTIONS {
        let node = ct_peer!({ connection: connection }).await?;
        let pid = node.call(async || std::process::id(), ()).await?;
        assert_eq!(Some(pid), node.os_pid());
        assert_eq!(node.call(|a: u32, b: u32| a - b, (5, 3)).await?, 2);
        assert_eq!(node.call(async |a: u32, b: u32| a * b, (5, 3)).await?, 15);
        assert_eq!(node.call(|n: u32| async move { n + 1 }, (5,)).await?, 6);
    }
    Ok(())
}

#[peer_test(nodes = 1)]
async fn each_instance_of_a_generic_function_is_its_own(nodes: Nodes) -> peer::Result {
    assert_eq!(nodes[0].call(width::<u32>, ()).await?, 4);
    assert_eq!(nodes[0].call(width::<u64>, ()).await?, 8);

    let text = || ("300".to_owned(),);
    assert_eq!(nodes[0].call(parsed::<u8>, text()).await?, None);
    assert_eq!(nodes[0].call(parsed::<u16>, text()).await?, Some(300));
    Ok(())
}

fn triple(n: u32) -> u32 {
    3 * n
}

async fn announce(to: Address<u32>) {
    to.send(std::process::id());
}

#[peer_test(nodes = 2, strict)]
async fn a_plain_function_runs_wherever_a_closure_does(nodes: Nodes) -> peer::Result {
    assert_eq!(nodes[0].call(triple, (2,)).await?, 6);
    assert_eq!(nodes.call_all(triple, (2,)).await?, [6, 6]);
    assert_eq!(nodes.agree(DEADLINE, triple, (2,)).await?, 6);
    assert_eq!(
        nodes[1].call(std::process::id, ()).await.ok(),
        nodes[1].os_pid()
    );

    let pids = mailbox("pids");
    nodes[0].cast(announce, (pids.address(),));
    assert_eq!(Some(pids.recv_within(DEADLINE).await?), nodes[0].os_pid());

    let error = nodes[0].call(triple, (u32::MAX,)).await.unwrap_err();
    says(
        error,
        &["call to `it::calls::closures::triple`", "overflow"],
    );
    Ok(())
}

#[peer_test(nodes = 3)]
async fn several_nodes_run_a_closure(nodes: Nodes) -> peer::Result {
    let names: Vec<_> = nodes.iter().map(Peer::node).collect();
    assert_eq!(
        nodes.call_all(async || peer::node::name(), ()).await?,
        names
    );
    assert_eq!(nodes[1..].call_all(width::<u16>, ()).await?, [2, 2]);
    assert_eq!(nodes.agree(DEADLINE, async |n: u8| n, (7,)).await?, 7);

    let results = nodes.try_call_all(async || peer::node::name(), ()).await;
    assert_eq!(results[2].as_ref().ok(), Some(&names[2]));
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_cast_runs_a_closure(nodes: Nodes) -> peer::Result {
    let replies = mailbox::<u32>("replies");
    nodes[0].cast(|to: Address<u32>| to.send(1), (replies.address(),));
    assert_eq!(replies.recv_within(DEADLINE).await?, 1);

    nodes[0].cast(async |to: Address<u32>| to.send(2), (replies.address(),));
    assert_eq!(replies.recv_within(DEADLINE).await?, 2);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn an_async_closure_need_not_be_send(nodes: Nodes) -> peer::Result {
    let sum = async |n: u32| {
        let shared = Rc::new(n);
        let copy = Rc::clone(&shared);
        let local = tokio::task::spawn_local(async move { *copy }).await?;
        let spawned = tokio::spawn(async move { n }).await?;
        tokio::time::timeout(Duration::ZERO, pending::<()>())
            .await
            .unwrap_err();
        peer::ok(*shared + local + spawned)
    };
    assert_eq!(nodes[0].call(sum, (2,)).await?, 6);
    Ok(())
}

/// Has the loosest bounds that `call` accepts: nothing is `Send`, `Copy` or `'static`.
async fn ask<Fut: Future<Output = u32>>(node: &Peer, function: impl Fn(u32) -> Fut) -> u32 {
    node.call(function, (4,)).await.unwrap()
}

#[peer_test(nodes = 1)]
async fn a_generic_helper_passes_any_function_on(nodes: Nodes) {
    assert_eq!(ask(&nodes[0], double).await, 8);
    assert_eq!(ask(&nodes[0], async |n| n + 1).await, 5);
}

#[peer_test(nodes = 1)]
async fn more_closures_can_wait_than_the_node_has_threads(nodes: Nodes) -> peer::Result {
    const COUNT: usize = 600;
    static ALL_HERE: std::sync::LazyLock<tokio::sync::Barrier> =
        std::sync::LazyLock::new(|| tokio::sync::Barrier::new(COUNT));

    let meet = async || ALL_HERE.wait().await.is_leader();
    let mut calls = Vec::new();
    for _ in 1..COUNT {
        calls.push(sent(nodes[0].call(meet, ()).timeout(DEADLINE)));
    }

    let last = nodes[0].call(meet, ()).timeout(DEADLINE);
    let mut is_leader = vec![last.await?];
    for call in calls {
        is_leader.push(call.await?);
    }
    let leaders = is_leader.iter().filter(|is_leader| **is_leader).count();
    assert_eq!(leaders, 1);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn errors_name_a_closure_by_its_location(nodes: Nodes) {
    let at_line = |line: u32| format!("{}:{line}:", file!());

    let line = line!() + 1;
    let call = nodes[0].call(|n: u32| 1 / n, (0,));
    let error = call.await.unwrap_err();
    says(&error, &[&format!("call to `closure at {}", at_line(line))]);
    says(error.panic().unwrap().location(), &[&at_line(line)]);

    let line = line!() + 1;
    let call = nodes[0].call(async || pending::<()>().await, ());
    let error = call.timeout(SHORT).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout);
    says(&error, &[&at_line(line)]);

    let line = line!() + 1;
    let calls = nodes.call_all(async |n: u32| 1 / n, (0,));
    let error = calls.await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Panic);
    says(&error, &[&format!("call to `closure at {}", at_line(line))]);
    goes_on(&nodes[0]).await;
}

#[peer_test(nodes = 1)]
async fn a_function_with_data_is_refused_with_what_to_write(nodes: Nodes) {
    let node = &nodes[0];
    let key = "key".to_owned();
    let step = 1_u32;
    let captures = [
        node.call(|| key.len(), ()).await.unwrap_err(),
        node.call(move |n: u32| n + step, (1,)).await.unwrap_err(),
        node.call(async || step, ()).await.unwrap_err(),
    ];
    for error in captures {
        assert!(error.is_undef(), "{error}");
        says(
            &error,
            &["captures a variable", "make the variable a parameter"],
        );
        assert!(!error.to_string().contains("#[remote]"), "{error}");
    }

    let pointer: fn() -> usize = width::<u8>;
    let boxed: Box<dyn Fn() -> usize> = Box::new(|| 1);
    let pointers = [
        node.call(pointer, ()).await.unwrap_err(),
        node.call(boxed, ()).await.unwrap_err(),
    ];
    for error in pointers {
        assert!(error.is_undef(), "{error}");
        says(&error, &["pass the function or the closure itself"]);
    }
    goes_on(node).await;
}

#[peer_test]
async fn a_node_of_another_build_runs_no_closure() -> peer::Result {
    let server = ct_peer!({ exec: server() }).await?;
    let errors = [
        server.call(|| 1, ()).await.unwrap_err(),
        server.call(width::<u8>, ()).await.unwrap_err(),
        server.hold((), async |()| Ok(1)).await.unwrap_err(),
    ];
    for error in errors {
        assert!(error.is_undef(), "{error}");
        says(&error, &["different executables", "peer.apply("]);
    }
    assert_eq!(server.apply::<usize, _>("server", "rows", ()).await?, 0);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_synchronous_function_that_needs_tokio_gets_a_hint(nodes: Nodes) {
    const HINT: &str = "add `async`";
    let node = &nodes[0];

    let error = node.call(spawn_without_runtime, ()).await.unwrap_err();
    assert!(error.is_panic());
    says(&error, &[HINT]);

    let timer = || drop(tokio::time::interval(SHORT));
    let error = node.call(timer, ()).await.unwrap_err();
    assert!(error.is_panic());
    says(&error, &[HINT]);

    let error = node.call(|n: u32| 1 / n, (0,)).await.unwrap_err();
    assert!(error.is_panic());
    assert!(!error.to_string().contains(HINT), "{error}");
}
