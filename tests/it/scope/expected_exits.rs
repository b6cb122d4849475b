//! Tests that end their nodes on purpose, in every order. None of these ends is reported as a
//! crash.

use std::io::Read;
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use peer::prelude::*;
use support::*;
use tokio::signal::unix::{self, SignalKind};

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

/// Prints `last_words` and exits when it loses its leader, as many servers do. A graceful stop
/// waits for that exit.
#[remote]
#[expect(clippy::disallowed_methods, reason = "servers do this")]
fn follow(leader: u16, last_words: String) {
    let mut leader = TcpStream::connect((Ipv4Addr::LOCALHOST, leader)).unwrap();
    let follower = std::thread::spawn(move || {
        assert!(leader.read_exact(&mut [0]).is_err());
        eprintln!("{last_words}");
        std::process::exit(1);
    });
    peer::node::on_stop(move || drop(follower.join()));
}

/// tokio never removes the handler that this installs.
#[remote]
async fn ignore_usr1() {
    drop(unix::signal(SignalKind::user_defined1()).unwrap());
}

/// The last words of a follower that only the loss of its leader can end.
const LOST: &str = "lost the leader";

/// Asserts that a driven test passed, and that this many followers exited after they had printed
/// [`LOST`].
#[track_caller]
fn followers_exit(test: &str, followers: usize) {
    let text = support::run(&mut driven!(test)).passed().text();
    assert_eq!(
        text.lines()
            .filter(|line| line.ends_with(&format!("| {LOST}")))
            .count(),
        followers,
        "{text}"
    );
}

#[peer_test(nodes = 7, repeat = 5)]
#[ignore = "run by `nodes_that_exit_because_others_have_ended`"]
async fn driven_followers(nodes: Nodes) -> peer::Result {
    let port = nodes[0].call(lead, ()).await?;
    // Each of these exits or is halted, whichever comes first.
    for node in nodes.iter().skip(1) {
        node.call(follow, (port, "exits before its halt".to_owned()))
            .await?;
    }
    // The signal that stops this one has no effect, and its leader stops first. So it always exits.
    let last = ct_peer!({ shutdown: Shutdown::Signal(Signal::Usr1, DEADLINE) }).await?;
    last.call(ignore_usr1, ()).await?;
    let port = ct_peer!().await?.call(lead, ()).await?;
    Ok(last.call(follow, (port, LOST.to_owned())).await?)
}

/// At the end of a test its nodes lose each other. What they do then is no crash.
#[test]
fn nodes_that_exit_because_others_have_ended() {
    followers_exit("driven_followers", 5);
}

#[peer_test(nodes = 3, shutdown = Shutdown::Graceful(DEADLINE), repeat = 5)]
#[ignore = "run by `graceful_nodes_that_exit_because_others_have_ended`"]
async fn driven_graceful_followers(nodes: Nodes) -> peer::Result {
    let port = nodes[0].call(lead, ()).await?;
    nodes[1].call(follow, (port, LOST.to_owned())).await?;
    nodes[2].call(follow, (port, LOST.to_owned())).await?;
    Ok(())
}

#[test]
fn graceful_nodes_that_exit_because_others_have_ended() {
    followers_exit("driven_graceful_followers", 2 * 5);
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
        let text = support::run(&mut driven!("driven_late_panic"))
            .passed()
            .text();
        // Once in the output of the node, and in no note.
        assert_eq!(text.matches("panicked at").count(), 1, "{text}");
    }
}

#[peer_test]
async fn a_program_that_was_interrupted_before_it_was_stopped() -> peer::Result {
    let script = "trap 'status=130' INT; trap 'exit ${status:-1}' TERM; echo up; while :; do sleep \
                  0.01; done";
    let options = StartOptions::new()
        .program(("sh", ["-c", script]))
        .ready(Ready::Line("up"));
    let program = peer::start_link(options.shutdown(Shutdown::Graceful(DEADLINE))).await?;
    program.signal(Signal::Int)?;
    program.stop().await?;
    Ok(())
}
