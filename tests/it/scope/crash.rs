//! Links: which peers end with a test or a program, and how the crash of a peer ends a test or a
//! program.
//!
//! Other tests call the inner tests as functions. Inner tests that fail are ignored otherwise.

use std::ffi::OsString;
use std::panic::catch_unwind;
use std::sync::Mutex;

use peer::prelude::*;
use support::*;

for_each_connection! {
    crash_takes_the_program_down
}

#[remote]
pub(crate) fn own_name() -> String {
    peer::node::name()
}

#[remote]
pub(crate) fn own_args() -> Vec<OsString> {
    peer::node::args()
}

#[remote]
pub(crate) fn own_pid() -> u32 {
    std::process::id()
}

/// The last peer that this node started.
static STARTED: Mutex<Option<Peer>> = Mutex::new(None);

/// Starts a linked peer of this node, whose crash ends the node. Returns its pid and name.
#[remote]
pub(crate) async fn start_one(tcp: bool, keeps_terminal: bool) -> (u32, String) {
    let connection = if tcp {
        Connection::Tcp(0)
    } else {
        Connection::StandardIo
    };
    let options = StartOptions::new()
        .connection(connection)
        .peer_down(PeerDown::Crash)
        .detached(!keeps_terminal);
    let peer = peer::start_link(options).await.unwrap();
    let found = (peer.os_pid().unwrap(), peer.name().to_owned());
    *STARTED.lock().unwrap() = Some(peer);
    found
}

#[remote]
pub(crate) async fn say_in_peer(words: String) {
    let peer = STARTED.lock().unwrap().clone().unwrap();
    peer.call(say, (words,)).await.unwrap();
}

async fn crash_takes_the_program_down(connection: Connection) -> peer::Result {
    let origin = ct_peer!({ connection: connection }).await?;
    let (pid, name) = origin
        .call(start_one, (connection != Connection::StandardIo, false))
        .await?;
    signal("KILL", pid);
    assert_eq!(gone(&origin).await, Reason::Exited(1));
    assert!(is_gone(pid));
    let words = last_words(&origin).await;
    assert!(
        words.contains(&name) && words.contains("SIGKILL"),
        "{words}"
    );
    Ok(())
}

/// The peers of an inner test, for the outer test.
type Found = Mutex<Vec<Peer>>;

fn take(found: &Found) -> Vec<Peer> {
    std::mem::take(&mut found.lock().unwrap())
}

fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
        .block_on(future)
}

static CRASHED_STDIO: Found = Mutex::new(Vec::new());
static CRASHED_TCP: Found = Mutex::new(Vec::new());

async fn waits_for_its_end(connection: Connection, found: &Found) {
    let peer = ct_peer!({ connection: connection, peer_down: PeerDown::Crash })
        .await
        .unwrap();
    let bystander = ct_peer!({ connection: connection }).await.unwrap();
    found.lock().unwrap().extend([peer.clone(), bystander]);
    peer.cast(kill_yourself, ());
    std::future::pending().await
}

#[peer_test]
#[ignore = "fails; run by crash_takes_the_test_down_stdio"]
async fn inner_crash_stdio() {
    waits_for_its_end(Connection::StandardIo, &CRASHED_STDIO).await;
}

#[peer_test]
#[ignore = "fails; run by crash_takes_the_test_down_tcp"]
async fn inner_crash_tcp() {
    waits_for_its_end(Connection::Tcp(0), &CRASHED_TCP).await;
}

fn takes_the_test_down(inner: fn(), found: &Found) {
    assert!(catch_unwind(inner).is_err(), "the inner test passed");
    let peers = take(found);
    assert_eq!(peers[0].state(), PeerState::Down(Reason::Killed(9)));
    assert_eq!(peers[1].state(), PeerState::Down(Reason::ScopeEnded));
    assert!(peers.iter().all(|peer| is_gone(peer.os_pid().unwrap())));
}

#[test]
fn crash_takes_the_test_down_stdio() {
    takes_the_test_down(inner_crash_stdio, &CRASHED_STDIO);
}

#[test]
fn crash_takes_the_test_down_tcp() {
    takes_the_test_down(inner_crash_tcp, &CRASHED_TCP);
}

static LINKED: Found = Mutex::new(Vec::new());

/// Ends normally, and leaves four peers behind: a linked and an unlinked one over each connection.
#[peer_test]
#[ignore = "leaves peers behind; run by `a_normal_end_stops_linked_peers_only`"]
async fn inner_normal_end() -> peer::Result {
    for connection in [Connection::StandardIo, Connection::Tcp(0)] {
        let options = || {
            StartOptions::new()
                .connection(connection)
                .peer_down(PeerDown::Crash)
        };
        let linked = peer::start_link(options()).await?;
        let unlinked = peer::start(options()).await?;
        LINKED.lock().unwrap().extend([linked, unlinked]);
    }
    Ok(())
}

#[test]
fn a_normal_end_stops_linked_peers_only() {
    inner_normal_end();
    let peers = take(&LINKED);
    assert_eq!(peers.len(), 4);
    for pair in peers.chunks(2) {
        assert_eq!(pair[0].state(), PeerState::Down(Reason::ScopeEnded));
        assert!(is_gone(pair[0].os_pid().unwrap()));
        assert_eq!(pair[1].state(), PeerState::Running);
        assert_eq!(block_on(pair[1].call(sum, (vec![3],))).unwrap(), 3);
        block_on(pair[1].stop()).unwrap();
        assert!(is_gone(pair[1].os_pid().unwrap()));
    }
}

static ENDED: Mutex<Option<(peer::Scope, peer::Mailbox<u32>)>> = Mutex::new(None);

#[peer_test]
async fn inner_scope() {
    *ENDED.lock().unwrap() = Some((peer::scope().unwrap(), mailbox("before")));
}

#[test]
fn a_scope_that_has_ended_starts_nothing() {
    inner_scope();
    let (scope, before) = ENDED.lock().unwrap().take().unwrap();
    let _entered = scope.enter();
    for start in [peer::start_link(()), peer::start(())] {
        let error = block_on(start).unwrap_err();
        assert!(
            error.is_noscope() && error.to_string().contains("ended"),
            "{error}"
        );
    }
    // No message can arrive any more, so receiving fails at once. It does not matter when the
    // mailbox was opened.
    for mailbox in [before, mailbox("after")] {
        let error = block_on(mailbox.recv()).unwrap_err();
        assert!(error.is_noconnection() && !error.is_timeout(), "{error}");
    }
}
