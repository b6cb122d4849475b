//! Rust nodes of a Rust origin, with distribution as their control connection.

use peer::erlang::{Atom, Erlang, own_node};
use peer::prelude::*;
use support::installed::installed;
use support::listening::listeners;
use support::{DEADLINE, SHORT, says};

fn options() -> StartOptions {
    StartOptions::new().connection(Connection::Distribution)
}

#[remote(erlang = "store")]
fn echo(bytes: Vec<u8>) -> Vec<u8> {
    bytes
}

#[peer_test]
async fn calls_and_faults_work() -> peer::Result {
    let node = ct_peer!(options()).await?;
    let large: Vec<u8> = (0..=250).cycle().take(16 << 20).collect();
    let echoed = node.call(echo, (large.clone(),)).timeout(DEADLINE).await?;
    assert!(echoed == large, "a large value has changed");

    node.pause().await?;
    let paused = node.call(echo, (large,)).timeout(SHORT);
    assert!(paused.await.unwrap_err().is_timeout());
    node.resume().await?;

    for round in 0..20 {
        let echoed = node.call(echo, (vec![round],)).timeout(DEADLINE).await?;
        assert_eq!(echoed, [round]);
        node.kill().await?;
        node.restart().await?;
    }
    Ok(())
}

#[remote]
async fn ask_name(other: String) -> peer::Result<String> {
    let node = own_node().ok_or("no cluster")?;
    Ok(node.call(&other, "erlang", "node", &()).await?)
}

#[peer_test(weight = 3)]
async fn nodes_of_rust_and_erlang_call_each_other() -> peer::Result {
    installed("erl", "erlang-base");
    let rust = ct_peer!(options()).await?;
    let other_rust = ct_peer!(options()).await?;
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
        other_rust.node()
    );
    assert_eq!(beam.eval::<Vec<String>>(ping).await?, ["pong", "pang"]);

    for name in [other_rust.node(), beam.apply("erlang", "node", ()).await?] {
        assert_eq!(rust.call(ask_name, (name.clone(),)).await?, name);
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn host_and_longnames_make_the_name_of_a_rust_node() -> peer::Result {
    installed("erl", "erlang-base");
    let short = ct_peer!(options().erlang(Erlang::new())).await?;
    let long = ct_peer!(options().erlang(Erlang::new()).longnames(true)).await?;

    for (options, host, ip, beam) in [
        (
            options().host("localhost"),
            "localhost",
            "127.0.0.1",
            &short,
        ),
        (options().host("127.0.0.1"), "127.0.0.1", "127.0.0.1", &long),
        (options().longnames(true), "127.0.0.1", "127.0.0.1", &long),
        (options().host("127.0.0.4"), "127.0.0.4", "127.0.0.4", &long),
    ] {
        let rust = ct_peer!(options).await?;
        let name = rust.node();
        assert_eq!(name, format!("{}@{host}", rust.name()));

        let own_name = format!("erpc:call('{name}', erlang, node, [])");
        assert_eq!(beam.eval::<String>(own_name).await?, name);
        assert_eq!(rust.call(ask_name, (beam.node(),)).await?, beam.node());

        let addresses = listeners(rust.os_pid().unwrap());
        let ips: Vec<_> = addresses.iter().map(|it| it.ip().to_string()).collect();
        assert_eq!(ips, [ip]);
    }
    Ok(())
}

#[peer_test]
async fn the_host_of_a_rust_node_must_be_on_this_machine() {
    // No machine has this address, and the origin only tries to bind it.
    let error = ct_peer!(options().host("192.0.2.1")).await.unwrap_err();
    assert!(error.is_bad_option(), "{error}");
    says(error, &["`host: \"192.0.2.1\"`", "not an address of this"]);
}

#[peer_test(weight = 2)]
async fn messages_to_a_third_node_keep_their_order() -> peer::Result {
    const COUNT: u32 = 2000;
    installed("erl", "erlang-base");
    let cluster = peer::erlang::node().start().await?;
    let beam = ct_peer!(options().erlang(Erlang::new().cluster(&cluster))).await?;

    // The first messages of each round must wait for a connection, and the later ones need not.
    for _ in 0..5 {
        let third = peer::erlang::node().cookie(cluster.cookie());
        let third = third.start().await?;
        let mut inbox = third.process();

        for number in 0..COUNT {
            beam.send(inbox.pid().clone(), number);
        }
        for number in 0..COUNT {
            assert_eq!(inbox.receive::<u32>(DEADLINE).await?, number);
        }
    }
    Ok(beam.stop().await?)
}

const LAST_MESSAGES: usize = 20;

#[remote]
fn send_and_halt(to: peer::Address<String>) {
    for _ in 0..LAST_MESSAGES {
        to.send("x".repeat(100_000));
    }
    peer::node::halt(3)
}

/// Sends calls without waiting for their answers, until the node is down.
async fn send_until_down(node: &Peer) {
    loop {
        let result = node.call(echo, (vec![],)).timeout(Duration::ZERO).await;
        if result.is_err_and(|error| !error.is_timeout()) {
            return;
        }
    }
}

#[peer_test]
async fn the_last_messages_arrive_while_the_origin_still_sends() -> peer::Result {
    let texts = mailbox::<String>("texts");
    for connection in [Connection::Distribution, Connection::Tcp(0)].repeat(20) {
        let node = ct_peer!({ connection: connection }).await?;
        node.cast(send_and_halt, (texts.address(),));
        send_until_down(&node).await;

        assert_eq!(node.gone().await, Reason::Exited(3));
        for _ in 0..LAST_MESSAGES {
            texts.recv().await?;
        }
    }
    Ok(())
}

/// More than tokio's default limit of blocking threads.
const BLOCKED_CALLS: usize = 600;

#[remote(erlang = "store")]
fn meet() {
    static ALL: std::sync::Barrier = std::sync::Barrier::new(BLOCKED_CALLS);
    ALL.wait();
}

#[peer_test(nodes = 1, connection = "distribution", weight = 3)]
async fn blocked_calls_hold_up_no_other(nodes: Nodes) -> peer::Result {
    installed("erl", "erlang-base");
    let beam = ct_peer!(options().erlang(Erlang::new())).await?;

    let calls = format!(
        "erpc:multicall(lists:duplicate({BLOCKED_CALLS}, '{}'), store, meet, [])",
        nodes[0].node()
    );
    let results: Vec<Result<(), Atom>> = beam.eval(calls).timeout(DEADLINE).await?;
    assert_eq!(results, vec![Ok(()); BLOCKED_CALLS]);
    Ok(())
}

#[remote]
fn disconnect() {
    let node = own_node().unwrap();
    for other in node.nodes() {
        node.disconnect(other.as_str());
    }
}

#[peer_test]
async fn a_node_ends_with_its_connection() -> peer::Result {
    let node = ct_peer!(options()).await?;
    let error = node.call(disconnect, ()).await.unwrap_err();
    assert!(error.is_noconnection(), "{error}");
    assert_ne!(
        node.gone().await,
        Reason::ConnectionClosed,
        "the origin had to kill it"
    );

    for shutdown in [
        Shutdown::Close,
        Shutdown::Halt,
        Shutdown::Graceful(DEADLINE),
    ] {
        let node = ct_peer!(options().shutdown(shutdown)).await?;
        node.stop().await?;
        // The origin would kill it after 5 s.
        let reason = tokio::time::timeout(Duration::from_secs(4), node.gone()).await?;
        assert_eq!(reason, Reason::Stopped);
    }
    Ok(())
}

#[peer_test]
async fn a_start_that_cannot_work_says_why() {
    let error = ct_peer!(options().exec("false")).await.unwrap_err();
    says(error, &[&Reason::Exited(1).to_string()]);

    // With this proxy, `ssh` would fail without any connection.
    let host = Host::ssh("db").args(["-o", "ProxyCommand=false"]);
    let error = ct_peer!(options().on(host)).await.unwrap_err();
    says(error, &["only nodes on this machine"]);
}
