//! Captures the state of the nodes at the moment when a test fails. Events before the failure may
//! have caused it; later events cannot have.
//!
//! When a test panics or converts an error with `?`, its thread waits until the I/O thread has read
//! what the peers have printed, and asks the kernel which peers are exiting. This happens before
//! the test drops anything. A later event may be a consequence of the failure, such as a server
//! that panics because the test has closed its connection.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{EXIT_REPORT, READ};
use peer_node::diag::panic::Record;

use super::survivors;
use crate::scope::current;
use crate::scope::handle::Scope;
use crate::state::condition;
use crate::state::incarnation::Incarnation;
use crate::verdicts::unexpected_exit::UnexpectedExit;

/// How long a failing test waits for peers that are exiting at the moment of the failure.
const SETTLED: Duration = Duration::from_millis(50);

/// How long to wait for exiting peers when a test panics. Their crash is then mentioned in a line
/// before the panic message. This wait counts against the test's time limit.
const SETTLED_FOR_PANIC: Duration = Duration::from_millis(500);
/// How long [`settle_fully`] waits for processes to exit. The limit is long because this is the
/// last chance to record in the report how they exited.
const SETTLED_FULLY: Duration = Duration::from_secs(10);

/// Reads the output that the peers have printed so far, and waits briefly for peers that are
/// exiting. Call this on the failing thread, before that thread drops anything.
pub fn settle(scope: &Scope) {
    let linked = scope.and_outer().flat_map(|scope| scope.0.peers.linked());
    wait_for_ending(linked.chain(survivors::running()), SETTLED);
    if scope
        .and_outer()
        .any(|scope| !scope.incidents().printed().is_empty())
    {
        peer_inspect::count_replies();
    }
}

/// Waits until the peers that have begun to exit are gone. Covers the linked peers of `scope` and
/// of its groups, and the survivors of all scopes.
pub fn settle_fully(scope: &Scope) {
    // A group's peer that only seems to crash may live on, and would then delay each failing test
    // by the whole limit.
    let of_groups = scope
        .outer()
        .iter()
        .flat_map(|group| group.0.peers.linked())
        .filter(|peer| condition::is_dying(peer));
    let peers: Vec<_> = scope
        .0
        .peers
        .linked()
        .into_iter()
        .chain(of_groups)
        .chain(survivors::running())
        .collect();
    wait_for_ending(peers.iter().cloned(), SETTLED_FULLY);
    // The exit of a crashed process is reported only after its stack has been symbolized.
    wait_for_ending(
        peers.into_iter().filter(|peer| peer.process.has_ended()),
        EXIT_REPORT,
    );
}

/// Waits until the linked peers of `scope` that cannot recover are gone.
pub(super) fn settle_dying(scope: &Scope) {
    wait_for_ending(
        scope
            .0
            .peers
            .linked()
            .into_iter()
            .filter(|peer| condition::is_dying(peer)),
        SETTLED_FULLY,
    );
}

fn wait_for_ending(peers: impl Iterator<Item = Arc<Incarnation>>, limit: Duration) {
    let (mut has_peers, mut exiting) = (false, Vec::new());
    for peer in peers {
        has_peers = true;
        if condition::look_for_end(&peer) {
            exiting.push(peer);
        }
    }
    if has_peers {
        let (done, settled) = mpsc::channel();
        io_thread::spawn(async move {
            io_thread::arrived().await;
            // This send and the next one fail if the receiver has timed out.
            let _ = done.send(());
            for peer in exiting {
                peer.life.wait_gone().await;
            }
            let _ = done.send(());
        });
        // If a wait times out, the report shows whatever is known by then.
        let _ = settled.recv_timeout(READ);
        let _ = settled.recv_timeout(limit);
    }
}

/// Calls [`settle`] for the test that the calling thread belongs to, if there is one.
pub fn settle_test() {
    if let Some(test) = current::test() {
        settle(&test);
        test.0.teardown.test_fails(Instant::now());
    }
}

/// Returns the earliest crash of a linked peer that the calling thread's test has not observed.
/// Waits briefly for peers that are exiting.
pub fn unknown_crash() -> Option<Arc<UnexpectedExit>> {
    let test = current::test()?;
    wait_for_ending(
        test.and_outer().flat_map(|scope| scope.0.peers.linked()),
        SETTLED_FOR_PANIC,
    );
    let exits = test.and_outer().flat_map(|scope| scope.incidents().exits());
    exits
        .filter(|exit| exit.is_crash() && exit.may_explain(Instant::now()))
        .min_by_key(|exit| (exit.is_ignored(), exit.at))
}

/// Records a panic for the report of the calling thread's test. Returns false if the caller must
/// print the panic. That is the case if the thread belongs to no test, if the report is already
/// written, or if `PRINTS_LIVE` is set and the test displays its output live.
pub fn take_panic<const PRINTS_LIVE: bool>(record: &Record) -> bool {
    current::test().is_some_and(|test| test.take_panic(record, PRINTS_LIVE))
}
