//! How the nodes of a cluster find each other, connect, and stay connected.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Instant;

use peer::erlang::{self, Atom, NodeEvent, Pairs, Pid, Term};
use peer::prelude::*;
use support::says;

use super::{Beam, DEADLINE, atom};

#[peer_test]
async fn a_restarted_node_is_connected_again() -> peer::Result {
    let node = erlang::node().start().await?;
    let beam = Beam::start(&node, "stays").await?;
    let name = peer::random_name("restarts");

    for _ in 0..20 {
        // EPMD may notice the end of the previous node later.
        while node.names().await?.contains(&name) {}
        let restarted = erlang::node()
            .name(&*name)
            .cookie(node.cookie())
            .start()
            .await?;

        assert!(restarted.ping(&beam.name).await);
        assert!(restarted.ping(node.name().as_str()).await);
        assert!(beam.connect_to(&restarted).await?);
    }
    Ok(())
}

#[peer_test]
async fn simultaneous_attempts_become_one_connection() -> peer::Result {
    let other = erlang::node().start().await?;
    let other_name = other.name().as_str();
    let beam = Beam::start(&other, "middle").await?;

    // The order of two names decides which attempt wins.
    for name in ["a", "z"] {
        let node = erlang::node()
            .name(peer::random_name(name))
            .cookie(other.cookie())
            .start()
            .await?;
        for round in 0..100 {
            let (ours, theirs) = tokio::join!(node.connect(&beam.name), beam.connect_to(&node));
            ours.unwrap_or_else(|error| panic!("{name}, round {round}: {error}"));
            assert!(theirs?, "{name}, round {round}");
            let call = node.call::<u8>(&beam.name, "lists", "max", &(vec![1, 3, 2],));
            assert_eq!(call.await?, 3);
            node.disconnect(&beam.name);

            // The same race, between two Rust nodes.
            let (ours, theirs) = tokio::join!(
                node.connect(other_name),
                other.connect(node.name().as_str())
            );
            ours?;
            theirs?;
            assert!(node.ping(other_name).await);
            node.disconnect(other_name);
        }
    }
    Ok(())
}

#[peer_test]
async fn many_nodes_connect_at_once() -> peer::Result {
    const COUNT: usize = 100;

    let middle = erlang::node().start().await?;
    let beam = Beam::start(&middle, "many").await?;
    let mut nodes = Vec::new();
    for _ in 0..COUNT {
        nodes.push(erlang::node().cookie(middle.cookie()).start().await?);
    }

    let mut connecting = tokio::task::JoinSet::new();
    for node in nodes {
        let beam_name = beam.name.clone();
        let middle_name = middle.name().clone();
        connecting.spawn(async move {
            node.connect(&beam_name).await?;
            node.connect(middle_name.as_str()).await?;
            Ok::<_, peer::Error>(node)
        });
    }
    let connected: Result<Vec<_>, _> = connecting.join_all().await.into_iter().collect();
    let _connected = connected?;

    assert_eq!(middle.nodes().len(), COUNT);
    // This call connects `middle`, too.
    assert_eq!(beam.hidden_nodes().await?.len(), COUNT + 1);
    Ok(())
}

#[peer_test]
async fn another_cookie_is_an_error_on_both_sides() -> peer::Result {
    let node = erlang::node().start().await?;
    let beam = Beam::start(&node, "right").await?;
    let stranger = erlang::node().cookie("wrong").start().await?;

    for name in [&*beam.name, node.name().as_str()] {
        let error = stranger.connect(name).await.unwrap_err();
        assert!(error.is_noconnection(), "{error}");
        says(error, &["same cookie"]);
    }

    let stranger_name = stranger.name().as_str();
    let variables = [("N", atom(stranger_name))];
    let answer = beam.eval("net_adm:ping(N).", &variables).await?;
    assert_eq!(answer, atom("pang"));
    assert!(!node.ping(stranger_name).await);
    Ok(())
}

#[peer_test]
async fn large_messages_and_silence_keep_the_connection() -> peer::Result {
    const TICKTIME: Duration = Duration::from_secs(4);
    const BYTES: usize = 64 << 20;

    let node = erlang::node().ticktime(TICKTIME).start().await?;
    let beam = Beam::start_with(&node, "large", &["-kernel", "net_ticktime", "4"]).await?;
    node.connect(&beam.name).await?;
    let mut node_events = node.monitor_node(&beam.name);
    // This node sends a tick only every 15 s, but it answers those of the Erlang node.
    let slower = erlang::node().cookie(node.cookie()).start().await?;
    slower.connect(&beam.name).await?;

    let mut process = node.process();
    let start_echo = "spawn(fun() -> receive Data -> To ! byte_size(Data), To ! Data end end).";
    let variables = [("To", Term::Pid(process.pid().clone()))];
    let echo: Pid = beam.eval(start_echo, &variables).await?.get()?;
    let data = Term::Binary((0..BYTES).map(|index| index.to_le_bytes()[1]).collect());
    node.send(&echo, &data).await?;
    assert_eq!(process.receive::<usize>(DEADLINE).await?, BYTES);
    let echoed: Term = process.receive(DEADLINE).await?;
    assert!(echoed == data, "the large message has changed");

    let error = node_events.next(TICKTIME * 2).await.unwrap_err();
    assert!(error.is_timeout(), "{error}");
    assert_eq!(slower.nodes(), [Atom::new(beam.name.clone())]);

    // A paused node is lost after the ticktime.
    let paused_at = Instant::now();
    beam.process.pause().await?;
    let event = node_events.next(DEADLINE).await?;
    let elapsed = paused_at.elapsed();
    assert!(
        matches!(&event, NodeEvent::Down { reason, .. } if reason.contains("silent for 4s")),
        "{event:?}"
    );
    assert!(elapsed < TICKTIME * 3 / 2, "{elapsed:?}");
    Ok(())
}

#[peer_test]
async fn a_node_that_does_not_read_slows_down_senders() -> peer::Result {
    const MESSAGE_BYTES: usize = 64 << 10;

    let node = erlang::node().start().await?;
    let beam = Beam::start(&node, "slow").await?;
    let receiver = beam.whereis("rex").await?;
    beam.process.pause().await?;

    let message = Term::Binary(vec![0; MESSAGE_BYTES]);
    let mut queued_bytes = 0;
    let blocked_send = loop {
        let mut send = Box::pin(node.send(&receiver, &message));
        let sent = tokio::time::timeout(Duration::from_secs(1), &mut send).await;
        if sent.is_err() {
            break send;
        }
        queued_bytes += MESSAGE_BYTES;
        assert!(queued_bytes < 64 << 20, "{queued_bytes} bytes wait");
    };

    beam.process.resume().await?;
    blocked_send.await?;
    assert!(node.ping(&beam.name).await);
    Ok(())
}

/// The names at the machine's own EPMD, if that runs.
fn names_at_default_epmd() -> Option<String> {
    const DEFAULT_PORT: u16 = 4369;
    const NAMES_REQUEST: [u8; 3] = [0, 1, 110];

    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, DEFAULT_PORT)).ok()?;
    stream.write_all(&NAMES_REQUEST).ok()?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).ok()?;
    // The answer begins with the port of EPMD, in four bytes.
    Some(String::from_utf8_lossy(&answer[4..]).into_owned())
}

#[peer_test]
async fn the_machine_has_no_trace() -> peer::Result {
    let was_running = names_at_default_epmd().is_some();
    let node = erlang::node().start().await?;
    let beam = Beam::start(&node, "unseen").await?;

    let mut private_names = node.names().await?;
    private_names.retain(|name| name.starts_with("unseen"));
    assert_eq!(private_names.len(), 1);

    let public_names = names_at_default_epmd();
    assert_eq!(public_names.is_some(), was_running);
    assert!(!public_names.unwrap_or_default().contains("unseen"));

    assert!(node.ping(&beam.name).await);
    let map = beam.eval("#{a => 1}.", &[]).await?;
    assert_eq!(map, Term::Map(Pairs(vec![(atom("a"), Term::Integer(1))])));
    Ok(())
}

#[peer_test]
async fn a_ping_asks_each_time_and_needs_a_yes() -> peer::Result {
    // This process takes the name, but not the work, of the node's `net_kernel`.
    const ANSWER_NO: &str = "unregister(net_kernel),
        register(net_kernel, spawn(fun Loop() ->
            receive {'$gen_call', From, _} -> gen_server:reply(From, no), Loop() end
        end)).";

    let node = erlang::node().start().await?;
    let beam = Beam::start(&node, "denies").await?;
    let beam_name = (Atom::new(beam.name.clone()),);
    let built_in_ping = || node.call::<Atom>(node.name().as_str(), "net_adm", "ping", &beam_name);
    assert!(node.ping(&beam.name).await);
    assert_eq!(built_in_ping().await?, "pong");

    beam.eval(ANSWER_NO, &[]).await?;

    assert!(!node.ping(&beam.name).await);
    assert_eq!(built_in_ping().await?, "pang");
    assert_eq!(node.nodes(), [&*beam.name], "it is still connected");
    Ok(())
}
