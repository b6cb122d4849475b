//! Backtraces of panics in a node. The origin fetches a backtrace from the node only when the
//! backtrace is first read. Before stopping the node, the origin fetches every backtrace that may
//! still be read.

use std::sync::{Arc, LazyLock};

use peer_base::util::timeouts::{BACKTRACE, Deadline};
use peer_base::util::{io_thread, threads};
use peer_node::api::codec;
use peer_node::diag::panic::RemotePanic;
use peer_node::protocol::wire::message::{self, ToPeer};
use tokio::sync::oneshot;

use crate::link::pending_calls::{CallAnswer, CallName, Caller, QUESTION};
use crate::options::kind::Dialect;
use crate::os::stack_copy::ProcessCopy;
use crate::state::incarnation::Incarnation;

/// Makes `panic` fetch its backtrace on demand from the peer that reported the panic.
pub fn attach(peer: &Arc<Incarnation>, panic: &mut RemotePanic) {
    let of = Arc::downgrade(peer);
    let backtrace = panic.fetch_with(move |number| {
        of.upgrade()
            .map(|peer| fetch(&peer, number))
            .unwrap_or_default()
    });
    let mut all = peer.link.backtraces.lock();
    all.retain(|backtrace| backtrace.strong_count() > 0);
    all.extend(backtrace);
}

fn fetch(peer: &Incarnation, panic: u64) -> String {
    of_panic(peer, panic, Deadline::after(BACKTRACE))
}

/// Asks the peer for the backtrace of a panic, as returned by
/// [`backtrace`](crate::diag::panic::backtrace).
pub(crate) fn of_panic(peer: &Incarnation, panic: u64, deadline: Deadline) -> String {
    let found = ask(peer, deadline, &|seq| ToPeer::Backtrace { seq, panic });
    String::from_utf8_lossy(&found).into_owned()
}

/// Asks the peer where its running async functions are waiting. Returns the name and the source
/// location of each function.
pub(crate) fn places(peer: &Incarnation, deadline: Deadline) -> Vec<(String, String)> {
    codec::from_postcard(&ask(peer, deadline, &|seq| ToPeer::Places { seq })).unwrap_or_default()
}

/// Asks the node to copy the stacks of all its threads and send them to the origin.
pub(crate) fn stacks(peer: &Incarnation, deadline: Deadline) -> Option<ProcessCopy> {
    codec::from_postcard(&ask(peer, deadline, &|seq| ToPeer::Stacks { seq })).ok()
}

/// Asks the peer whether its own code has caught the most recent panic at this source location.
pub(crate) fn is_caught(peer: &Incarnation, location: &str, deadline: Deadline) -> bool {
    !ask(peer, deadline, &|seq| ToPeer::IsCaught { seq, location }).is_empty()
}

/// Sends a query to the peer and returns the reply. The result is empty if the peer does not answer
/// or is not a Rust node. The wait does not use tokio, because this function may block a runtime
/// thread.
fn ask<'a>(
    peer: &Incarnation,
    deadline: Deadline,
    question: &dyn Fn(u64) -> ToPeer<'a>,
) -> Vec<u8> {
    let is_rust = peer.identity.kind.dialect() == Some(Dialect::Rust);
    let may_answer = is_rust
        && !peer.link.is_first_edition
        && !peer.pause.is_paused()
        && !peer.process.is_stopped();
    if !may_answer || deadline.left().is_zero() {
        return Vec::new();
    }
    let seq = peer.link.calls.number();
    let answer = peer
        .link
        .calls
        .add(seq, CallName::of(QUESTION), Caller::Library, deadline);
    if !peer.link.outbox.send(&message::small(&question(seq))) {
        return Vec::new();
    }
    match threads::block_on(answer).map(|arrival| arrival.answer) {
        Ok(CallAnswer::Reply(found)) => found,
        _ => Vec::new(),
    }
}

/// Fetches all backtraces that may still be read.
pub(crate) async fn fetch_all(peer: &Incarnation) {
    let all: Vec<_> = peer
        .link
        .backtraces
        .lock()
        .drain(..)
        .filter_map(|backtrace| backtrace.upgrade())
        .collect();
    if all.is_empty() {
        return;
    }
    let (done, fetched) = oneshot::channel::<()>();
    let fetch = move || {
        for backtrace in &all {
            LazyLock::force(backtrace);
        }
        drop(done);
    };
    // If no thread can start, the backtraces are lost. `done` is dropped in any case.
    let _ = threads::spawn("peer-backtraces", fetch);
    let _ = io_thread::within(Deadline::after(BACKTRACE), fetched).await;
}
