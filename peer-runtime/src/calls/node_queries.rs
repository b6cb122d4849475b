//! The queries that the origin sends to a Rust node for its errors and reports: backtraces, stacks,
//! and the locations at which async functions wait.
//!
//! The origin fetches the backtrace of a panic only when the backtrace is first read. Before
//! stopping the node, the origin fetches every backtrace that may still be read.

use std::iter;
use std::sync::{Arc, LazyLock};

use peer_base::util::timeouts::{BACKTRACE_TIMEOUT, Deadline};
use peer_base::util::{io_thread, threads};
use peer_node::api::codec;
use peer_node::diag::panic::RemotePanic;
use peer_node::protocol::wire::message::{self, ToPeer, WaitingFunction};
use tokio::sync::oneshot;

use crate::link::pending_calls::{
    CallAnswer, CallName, CallerKind, INTERNAL_QUERY, ReceivedAnswer,
};
use crate::options::peer_kind::Dialect;
use crate::os::stack_copy::ProcessStackCopy;
use crate::state::incarnation::Incarnation;

/// Makes `panic` fetch its backtrace on demand from the peer that reported the panic.
pub fn attach_lazy_backtrace(peer: &Arc<Incarnation>, panic: &mut RemotePanic) {
    let weak_peer = Arc::downgrade(peer);
    let fetch_later = move |panic_number| match weak_peer.upgrade() {
        Some(peer) => fetch_backtrace(&peer, panic_number, Deadline::after(BACKTRACE_TIMEOUT)),
        None => String::new(),
    };
    let weak_backtrace = panic.fetch_with(fetch_later);

    // Keep a weak reference for `fetch_pending_backtraces`, and forget the dropped panics.
    let mut backtraces = peer.link.backtraces.lock();
    backtraces.retain(|backtrace| backtrace.strong_count() > 0);
    // There is none if the node has kept no record of the panic.
    if let Some(weak_backtrace) = weak_backtrace {
        backtraces.push(weak_backtrace);
    }
}

/// Asks the peer for the backtrace of a panic, as returned by
/// [`backtrace`](peer_node::diag::panic::backtrace).
pub(crate) fn fetch_backtrace(peer: &Incarnation, panic: u64, deadline: Deadline) -> String {
    let reply = query_node(peer, deadline, &|seq| ToPeer::Backtrace { seq, panic });
    String::from_utf8_lossy(&reply).into_owned()
}

/// Asks the peer where its running async functions are waiting. For each of the `calls` that has been
/// cancelled instead, adds where it has waited.
pub(crate) fn fetch_waits<'a>(
    peer: &Incarnation,
    calls: impl Iterator<Item = &'a CallName>,
    deadline: Deadline,
) -> Vec<WaitingFunction> {
    let reply = query_node(peer, deadline, &|seq| ToPeer::AwaitLocations { seq });
    let mut waits: Vec<WaitingFunction> = codec::from_postcard(&reply).unwrap_or_default();

    let cancelled: Vec<&str> = calls
        .filter(|call| call.is_shared && !waits.iter().any(|wait| *wait.name == *call.function))
        .map(|call| &*call.function)
        .collect();
    if !cancelled.is_empty() {
        let reply = query_node(peer, deadline, &|seq| ToPeer::CancelledLocations { seq });
        let last_waits: Vec<WaitingFunction> = codec::from_postcard(&reply).unwrap_or_default();
        let is_wanted = |wait: &WaitingFunction| cancelled.contains(&&*wait.name);
        waits.extend(last_waits.into_iter().filter(is_wanted));
    }
    waits
}

/// Returns where the async function of `call` waits, or has waited until it was cancelled.
pub(crate) async fn locate_wait(peer: &Arc<Incarnation>, call: &CallName) -> Option<String> {
    let peer = Arc::clone(peer);
    let call = call.clone();
    let fetch = move || {
        let waits = fetch_waits(&peer, iter::once(&call), Deadline::after(BACKTRACE_TIMEOUT));
        let wait = waits.iter().find(|wait| *wait.name == *call.function)?;
        wait.location.lines().next().map(str::to_owned)
    };

    // Fetching blocks, so it needs its own thread.
    let (location_tx, location_rx) = oneshot::channel();
    threads::spawn("peer-locate", move || drop(location_tx.send(fetch()))).ok()?;
    location_rx.await.ok()?
}

/// Asks the node to copy the stacks of all its threads and send them to the origin.
pub(crate) fn fetch_stacks(peer: &Incarnation, deadline: Deadline) -> Option<ProcessStackCopy> {
    let reply = query_node(peer, deadline, &|seq| ToPeer::Stacks { seq });
    codec::from_postcard(&reply).ok()
}

/// Asks the peer whether its own code has caught the most recent panic at this source location.
pub(crate) fn is_panic_caught(peer: &Incarnation, location: &str, deadline: Deadline) -> bool {
    let reply = query_node(peer, deadline, &|seq| ToPeer::IsCaught { seq, location });
    // An empty reply means "no", or that the node has not answered.
    !reply.is_empty()
}

/// Waits until the origin has handled all that the peer has written to its control connection so far.
/// Returns at once if the peer cannot be asked.
pub(crate) async fn round_trip(peer: &Incarnation, deadline: Deadline) {
    // Any answer follows what the node has written before. This query costs it next to nothing.
    let query = |seq| ToPeer::IsCaught { seq, location: "" };
    if let Some(answer) = send_query(peer, deadline, &query) {
        // Only the arrival of the answer matters.
        let _ = answer.await;
    }
}

/// Sends a query to the peer and returns the reply. The result is empty if the peer does not answer
/// or cannot be asked. The wait does not use tokio, because this function may block a runtime
/// thread.
fn query_node<'a>(
    peer: &Incarnation,
    deadline: Deadline,
    build_query: &dyn Fn(u64) -> ToPeer<'a>,
) -> Vec<u8> {
    let Some(answer) = send_query(peer, deadline, build_query) else {
        return Vec::new();
    };

    match threads::block_on(answer).map(|received| received.answer) {
        Ok(CallAnswer::Reply(reply)) => reply,
        _ => Vec::new(),
    }
}

/// Sends a query, and returns the receiver of its answer. `build_query` receives its sequence number.
///
/// Only a Rust node is asked, unless a pause or a signal has suspended it, or it speaks the legacy
/// protocol.
fn send_query<'a>(
    peer: &Incarnation,
    deadline: Deadline,
    build_query: &dyn Fn(u64) -> ToPeer<'a>,
) -> Option<oneshot::Receiver<ReceivedAnswer>> {
    let is_rust = peer.identity.kind.dialect() == Some(Dialect::Rust);
    if !is_rust || peer.link.is_legacy_protocol {
        return None;
    }
    let is_suspended = peer.pause.is_paused() || peer.process.is_stopped();
    if is_suspended || deadline.remaining().is_zero() {
        return None;
    }

    let seq = peer.link.calls.allocate_seq();
    let answer = peer.link.calls.add(
        seq,
        CallName::new(INTERNAL_QUERY),
        CallerKind::Library,
        deadline,
    );
    let is_sent = peer.link.outbox.send(&message::to_frame(&build_query(seq)));
    is_sent.then_some(answer)
}

/// Fetches all backtraces that may still be read.
pub(crate) async fn fetch_pending_backtraces(peer: &Incarnation) {
    let backtraces: Vec<_> = peer
        .link
        .backtraces
        .lock()
        .drain(..)
        .filter_map(|backtrace| backtrace.upgrade())
        .collect();
    if backtraces.is_empty() {
        return;
    }

    // Fetching blocks, so it needs its own thread. The drop of the sender signals its end.
    let (fetched_tx, fetched_rx) = oneshot::channel::<()>();
    let fetch = move || {
        for backtrace in &backtraces {
            LazyLock::force(backtrace);
        }
        drop(fetched_tx);
    };

    // If no thread can start, the backtraces are lost. `fetched_tx` is dropped in any case.
    let _ = threads::spawn("peer-backtraces", fetch);
    let _ = io_thread::within(Deadline::after(BACKTRACE_TIMEOUT), fetched_rx).await;
}
