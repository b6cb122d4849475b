//! Rust nodes of a Rust origin, with distribution as their control connection.

use peer::erlang::{Atom, Erlang, own_node};
use peer::prelude::*;
use support::installed::installed;
use support::*;

fn options() -> StartOptions {
    StartOptions::new().connection(Connection::Distribution)
}

#[remote(erlang = "store")]
fn echo(bytes: Vec<u8>) -> Vec<u8> {
    bytes
}

#[remote]
async fn ask_name(node: String) -> peer::Result<String> {
    Ok(own_node()
        .ok_or("no cluster")?
        .call(&node, "erlang", "node", &())
        .await?)
}

#[remote]
fn send_and_halt(to: peer::Address<String>) {
    (0..20).for_each(|_| to.send("x".repeat(100_000)));
    peer::node::halt(3)
}

#[remote]
fn disconnect() {
    let node = own_node().unwrap();
    for other in node.nodes() {
        node.disconnect(other.as_str());
    }
}

#[peer_test]
async fn calls_and_faults_work() -> peer::Result {
    let node = ct_peer!(options()).await?;
    let large: Vec<u8> = (0..=250).cycle().take(16 << 20).collect();
    assert!(node.call(echo, (large.clone(),)).timeout(DEADLINE).await? == large);
    node.pause().await?;
    assert!(
        node.call(echo, (large,))
            .timeout(SHORT)
            .await
            .unwrap_err()
            .is_timeout()
    );
    node.resume().await?;
    for round in 0..20 {
        assert_eq!(
            node.call(echo, (vec![round],)).timeout(DEADLINE).await?,
            [round]
        );
        node.kill().await?;
        node.restart().await?;
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn nodes_of_rust_and_erlang_call_each_other() -> peer::Result {
    installed("erl", "erlang-base");
    let (rust, other) = (ct_peer!(options()).await?, ct_peer!(options()).await?);
    let beam = ct_peer!(options().erlang(Erlang::new())).await?;
    let call = (
        Atom::new(rust.node()),
        Atom::new("store"),
        Atom::new("echo"),
        ["tea"],
    );
    assert_eq!(beam.apply::<String, _>("erpc", "call", call).await?, "tea");
    let ping = format!(
        "[rpc:call('{}', net_adm, ping, [N]) || N <- ['{}', none@localhost]]",
        rust.node(),
        other.node()
    );
    assert_eq!(beam.eval::<Vec<String>>(ping).await?, ["pong", "pang"]);
    for name in [other.node(), beam.apply("erlang", "node", ()).await?] {
        assert_eq!(rust.call(ask_name, (name.clone(),)).await?, name);
    }
    Ok(())
}

#[peer_test]
async fn the_last_messages_arrive_while_the_origin_still_sends() -> peer::Result {
    let texts = mailbox::<String>("texts");
    for connection in [Connection::Distribution, Connection::Tcp(0)].repeat(20) {
        let node = ct_peer!({ connection: connection }).await?;
        node.cast(send_and_halt, (texts.address(),));
        while node
            .call(echo, (vec![],))
            .timeout(Duration::ZERO)
            .await
            .err()
            .is_none_or(|error| error.is_timeout())
        {}
        assert_eq!(node.gone().await, Reason::Exited(3));
        for _ in 0..20 {
            texts.recv().await?;
        }
    }
    Ok(())
}

/// More than tokio's default limit of blocking threads.
const CALLS: usize = 600;

#[remote(erlang = "store")]
fn meet() {
    static ALL: std::sync::Barrier = std::sync::Barrier::new(CALLS);
    ALL.wait();
}

#[peer_test(nodes = 1, connection = "distribution", weight = 3)]
async fn blocked_calls_hold_up_no_other(nodes: Nodes) -> peer::Result {
    installed("erl", "erlang-base");
    let beam = ct_peer!(options().erlang(Erlang::new())).await?;
    let calls = format!(
        "erpc:multicall(lists:duplicate({CALLS}, '{}'), store, meet, [])",
        nodes[0].node()
    );
    assert_eq!(
        beam.eval::<Vec<Result<(), Atom>>>(calls)
            .timeout(DEADLINE)
            .await?,
        vec![Ok(()); CALLS]
    );
    Ok(())
}

#[peer_test]
async fn a_node_ends_with_its_connection() -> peer::Result {
    let node = ct_peer!(options()).await?;
    assert!(
        node.call(disconnect, ())
            .await
            .unwrap_err()
            .is_noconnection()
    );
    // That would be the reason if the origin had to kill it.
    assert_ne!(node.gone().await, Reason::ConnectionClosed);
    for shutdown in [
        Shutdown::Close,
        Shutdown::Halt,
        Shutdown::Graceful(DEADLINE),
    ] {
        let node = ct_peer!(options().shutdown(shutdown)).await?;
        node.stop().await?;
        // The origin would kill it after 5 s.
        assert_eq!(
            tokio::time::timeout(Duration::from_secs(4), node.gone()).await?,
            Reason::Stopped
        );
    }
    Ok(())
}

#[peer_test]
async fn a_start_that_cannot_work_says_why() {
    says(
        ct_peer!(options().exec("false")).await.unwrap_err(),
        &[&Reason::Exited(1).to_string()],
    );
    says(
        ct_peer!(options().on(Host::ssh("localhost")))
            .await
            .unwrap_err(),
        &["only nodes on this machine"],
    );
}
