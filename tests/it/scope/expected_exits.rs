//! Tests that end their nodes on purpose, in every order. None of these ends is reported as a crash.

use std::io::Read;
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use peer::prelude::*;
use support::*;

#[remote]
fn halt(status: i32) {
    peer::node::halt(status);
}

#[derive(Clone, Copy, Debug)]
enum Act {
    Stop,
    Kill,
    Restart,
    Halt,
    Signal,
    /// Leaves the node with a call that does not end.
    Abandon,
}

async fn act(node: &Peer, act: Act) -> peer::Result {
    match act {
        Act::Stop => node.stop().await?,
        Act::Kill => node.kill().await?,
        Act::Restart => node.restart().await?,
        Act::Halt => assert!(node.call(halt, (3,)).await.unwrap_err().is_noconnection()),
        Act::Signal => node.signal(Signal::Term)?,
        Act::Abandon => node.cast(wait_at_gate, (None,)),
    }
    Ok(())
}

macro_rules! in_this_order {
    ($($name:ident: $first:ident, $second:ident;)*) => {$(
        #[peer_test(nodes = 1)]
        async fn $name(nodes: Nodes) -> peer::Result {
            act(&nodes[0], Act::$first).await?;
            // Starts the node again if it is down.
            nodes[0].restart().await?;
            act(&nodes[0], Act::$second).await
        }
    )*};
}

in_this_order! {
    stop_kill: Stop, Kill;
    stop_restart: Stop, Restart;
    stop_halt: Stop, Halt;
    stop_signal: Stop, Signal;
    stop_abandon: Stop, Abandon;
    kill_stop: Kill, Stop;
    kill_restart: Kill, Restart;
    kill_halt: Kill, Halt;
    kill_signal: Kill, Signal;
    kill_abandon: Kill, Abandon;
    restart_stop: Restart, Stop;
    restart_kill: Restart, Kill;
    restart_halt: Restart, Halt;
    restart_signal: Restart, Signal;
    restart_abandon: Restart, Abandon;
    halt_stop: Halt, Stop;
    halt_kill: Halt, Kill;
    halt_restart: Halt, Restart;
    halt_signal: Halt, Signal;
    halt_abandon: Halt, Abandon;
    signal_stop: Signal, Stop;
    signal_kill: Signal, Kill;
    signal_restart: Signal, Restart;
    signal_halt: Signal, Halt;
    signal_abandon: Signal, Abandon;
    abandon_stop: Abandon, Stop;
    abandon_kill: Abandon, Kill;
    abandon_restart: Abandon, Restart;
    abandon_halt: Abandon, Halt;
    abandon_signal: Abandon, Signal;
}

/// Accepts connections, and keeps them until the node ends.
#[remote]
fn lead() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        let followers: Vec<_> = listener.incoming().collect();
        drop(followers);
    });
    port
}

/// Exits when it loses its leader, as many servers do.
#[remote]
#[expect(clippy::disallowed_methods, reason = "servers do this")]
fn follow(leader: u16) {
    let mut leader = TcpStream::connect((Ipv4Addr::LOCALHOST, leader)).unwrap();
    std::thread::spawn(move || {
        assert!(leader.read_exact(&mut [0]).is_err());
        eprintln!("lost the leader");
        std::process::exit(1);
    });
}

/// At the end of a test its nodes lose each other. What they do then is no crash.
#[peer_test(nodes = 8, repeat = 5)]
async fn nodes_that_exit_because_others_have_ended(nodes: Nodes) -> peer::Result {
    let port = nodes[0].call(lead, ()).await?;
    for node in nodes.iter().skip(1) {
        node.call(follow, (port,)).await?;
    }
    Ok(())
}

#[peer_test(nodes = 3, shutdown = Shutdown::Graceful(DEADLINE), repeat = 5)]
async fn graceful_nodes_that_exit_because_others_have_ended(nodes: Nodes) -> peer::Result {
    let port = nodes[0].call(lead, ()).await?;
    nodes[1].call(follow, (port,)).await?;
    nodes[2].call(follow, (port,)).await?;
    Ok(())
}

/// Panics when the end of the test breaks the barrier. A graceful stop waits for that panic.
#[remote]
fn wait_for_the_others() {
    let waiter = std::thread::spawn(|| peer::barrier("tick").wait().expect("the others arrive"));
    peer::node::on_stop(move || drop(waiter.join()));
}

#[peer_test(nodes = 2, shutdown = Shutdown::Graceful(DEADLINE))]
#[ignore = "run by `a_node_that_panics_because_the_test_has_ended`"]
async fn driven_late_panic(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(wait_for_the_others, ()).await?)
}

#[test]
fn a_node_that_panics_because_the_test_has_ended() {
    for _ in 0..5 {
        let text = support::run(&mut driven!("driven_late_panic")).passed().text();
        // Once in the output of the node, and in no note.
        assert_eq!(text.matches("panicked at").count(), 1, "{text}");
    }
}

#[peer_test]
async fn a_program_that_was_interrupted_before_it_was_stopped() -> peer::Result {
    let script = "trap 'sleep 0.1; exit 130' INT; trap '' TERM; echo up; while :; do sleep 0.01; done";
    let options = StartOptions::new().program(("sh", ["-c", script])).ready(Ready::Line("up"));
    let program = peer::start_link(options.shutdown(Shutdown::Graceful(DEADLINE))).await?;
    program.signal(Signal::Int)?;
    program.stop().await?;
    Ok(())
}
