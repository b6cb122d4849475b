//! Reads the state of the nodes when a test fails. What happened before the failure may be its cause; later events are
//! not.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use super::handle::Scope;
use super::{current, survivors};
use crate::api::unexpected_exit::UnexpectedExit;
use crate::diag::panic::Record;
use crate::origin::{self, Incarnation};
use crate::util::io_thread;
use crate::util::timeouts::READ;

/// From the failure of a test until its report stops waiting for peers that are ending at that moment.
const SETTLED: Duration = Duration::from_millis(50);

/// The same for the line before the message of a panic. The time limit of the test still runs then.
const SETTLED_FOR_PANIC: Duration = Duration::from_millis(500);
/// The same for a report that has no later chance to learn of their end.
const SETTLED_FULLY: Duration = Duration::from_secs(10);

/// Reads what the peers have printed by now, and waits a moment for peers that are ending. Call it on the thread that
/// fails, before that drops anything.
pub(crate) fn settle(scope: &Scope) {
    let linked = scope.and_outer().flat_map(|scope| scope.0.peers.linked());
    wait_for_ending(linked.chain(survivors::running()), SETTLED);
}

/// Waits until the peers are gone that have begun to end: the survivors of all scopes, and the linked ones of `scope`.
pub(crate) fn settle_fully(scope: &Scope) {
    wait_for_ending(scope.0.peers.linked().into_iter().chain(survivors::running()), SETTLED_FULLY);
}

fn wait_for_ending(peers: impl Iterator<Item = Arc<Incarnation>>, limit: Duration) {
    let (mut has_peers, mut exiting) = (false, Vec::new());
    for peer in peers {
        has_peers = true;
        if origin::look_for_end(&peer) {
            exiting.push(peer);
        }
    }
    if has_peers {
        let (done, settled) = mpsc::channel();
        io_thread::spawn(async move {
            io_thread::arrived().await;
            // Fails, here and below, if the receiver has timed out.
            let _ = done.send(());
            for peer in exiting {
                peer.life.wait_gone().await;
            }
            let _ = done.send(());
        });
        // After a time-out, the report shows what is known by then.
        let _ = settled.recv_timeout(READ);
        let _ = settled.recv_timeout(limit);
    }
}

/// Calls [`settle`] for the test that the calling thread belongs to, if there is one.
pub(crate) fn settle_test() {
    if let Some(test) = current::test() {
        settle(&test);
    }
}

/// The first crash of a linked peer that the calling thread's test does not know of. Waits a moment for peers that are ending.
pub(crate) fn unknown_crash() -> Option<Arc<UnexpectedExit>> {
    let test = current::test()?;
    wait_for_ending(test.and_outer().flat_map(|scope| scope.0.peers.linked()), SETTLED_FOR_PANIC);
    let exits = test.and_outer().flat_map(|scope| scope.incidents().exits());
    exits.filter(|exit| exit.is_crash() && exit.may_explain(Instant::now())).min_by_key(|exit| exit.at)
}

/// Keeps a panic for the report of the test that the calling thread belongs to. Returns false if the panic must be
/// printed: without such a test, after its report, and, with `PRINTS_LIVE`, if the test shows output at once.
pub(crate) fn take_panic<const PRINTS_LIVE: bool>(record: &Record) -> bool {
    current::test().is_some_and(|test| test.take_panic(record, PRINTS_LIVE))
}
