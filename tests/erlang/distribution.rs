//! Rust nodes of a Rust origin, with distribution as their control connection.

use peer::erlang::{Atom, Erlang, own_node};
use peer::prelude::*;

use crate::installed::installed;
use crate::support::*;

fn options() -> StartOptions {
    StartOptions::new().connection(Connection::Distribution)
}

#[remote(erlang = "store")]
fn echo(bytes: Vec<u8>) -> Vec<u8> {
    bytes
}

#[remote]
async fn ask_name(node: String) -> peer::Result<String> {
    Ok(own_node().ok_or("no cluster")?.call(&node, "erlang", "node", &()).await?)
}

#[remote]
fn count_and_halt(to: peer::Address<u32>) {
    (0..1000).for_each(|number| to.send(number));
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
    assert!(node.call(echo, (large,)).timeout(SHORT).await.unwrap_err().is_timeout());
    node.resume().await?;
    for round in 0..20 {
        assert_eq!(node.call(echo, (vec![round],)).timeout(DEADLINE).await?, [round]);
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
    let call = (Atom::new(rust.node()), Atom::new("store"), Atom::new("echo"), ["tea"]);
    assert_eq!(beam.apply::<String, _>("erpc", "call", call).await?, "tea");
    for name in [other.node(), beam.apply("erlang", "node", ()).await?] {
        assert_eq!(rust.call(ask_name, (name.clone(),)).await?, name);
    }
    Ok(())
}

#[peer_test]
async fn the_last_messages_arrive() -> peer::Result {
    let numbers = mailbox::<u32>("numbers");
    for _ in 0..10 {
        let halted = ct_peer!(options()).await?.call(count_and_halt, (numbers.address(),)).await.unwrap_err();
        assert_eq!(halted.down_reason(), Some(&Reason::Exited(3)));
        for number in 0..1000 {
            assert_eq!(numbers.recv().await?, number);
        }
    }
    Ok(())
}

#[peer_test]
async fn a_node_ends_with_its_connection() -> peer::Result {
    let node = ct_peer!(options()).await?;
    assert!(node.call(disconnect, ()).await.unwrap_err().is_noconnection());
    node.gone().await;
    for shutdown in [Shutdown::Close, Shutdown::Halt, Shutdown::Graceful(DEADLINE)] {
        let node = ct_peer!(options().shutdown(shutdown)).await?;
        node.stop().await?;
        assert_eq!(node.gone().await, Reason::Stopped);
    }
    Ok(())
}

#[peer_test]
async fn a_start_that_cannot_work_says_why() {
    says(ct_peer!(options().exec("false")).await.unwrap_err(), &["exit status 1"]);
    says(ct_peer!(options().on(Host::ssh("localhost"))).await.unwrap_err(), &["only nodes on this machine"]);
}
