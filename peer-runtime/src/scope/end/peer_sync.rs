//! Captures the state of the nodes at the moment when a test fails. Events before the failure may
//! have caused it; later events cannot have.
//!
//! When a test panics or converts an error with `?`, its thread waits until the I/O thread has read
//! what the peers have printed, and asks the kernel which peers are exiting. This happens before
//! the test drops anything. A later event may be a consequence of the failure, such as a server
//! that panics because the test has closed its connection.
//!
//! A test may also depend on peers that outlive the scope that has started them.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, EXIT_REPORT_TIMEOUT, PENDING_INPUT_TIMEOUT};
use peer_node::diag::panic::PanicRecord;

use super::survivors;
use crate::scope::current;
use crate::scope::handle::Scope;
use crate::state::incarnation::Incarnation;
use crate::state::{catch_up, exit_detection};
use crate::verdicts::unexpected_exit::UnexpectedExit;

/// How long a failing test waits for peers that are exiting at the moment of the failure.
const BRIEF_EXIT_TIMEOUT: Duration = Duration::from_millis(50);

/// How long to wait for exiting peers when a test panics. Their crash is then mentioned in a line
/// before the panic message. This wait counts against the test's time limit.
const PANIC_EXIT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long [`wait_for_exiting_peers`] waits for processes to exit. The limit is long because this
/// is the last chance to record in the report how they exited.
const FINAL_EXIT_TIMEOUT: Duration = Duration::from_secs(10);

impl Scope {
    /// Waits until the origin has handled the output that has arrived from the peers which this
    /// scope can use: its own, those of its groups, and the survivors.
    ///
    /// A printed report gets the time at which the origin reads it. So call this before taking a
    /// time with which such reports are compared.
    pub async fn catch_up_with_output(&self) {
        let peers: Vec<_> = self
            .self_and_enclosing()
            .flat_map(|scope| scope.peers().running())
            .chain(survivors::running_peers())
            .collect();
        let incarnations: Vec<_> = peers.iter().map(Arc::as_ref).collect();

        // After a time-out, the remaining output only gets a later time.
        let deadline = Deadline::after(PENDING_INPUT_TIMEOUT);
        io_thread::within(deadline, catch_up::with_arrived_input(&incarnations)).await;
    }
}

/// Reads the output that the peers have printed so far, and waits briefly for peers that are
/// exiting. Call this on the failing thread, before that thread drops anything.
pub fn sync_with_peers(scope: &Scope) {
    let linked = scope
        .self_and_enclosing()
        .flat_map(|scope| scope.peers().running_linked());
    drain_output_and_wait_for_exits(linked.chain(survivors::running_peers()), BRIEF_EXIT_TIMEOUT);

    // A report says how many requests a peer has answered since it printed a panic. The counters
    // for that belong to the test's connections, so read them before the test closes those.
    let has_printed_crash = scope
        .self_and_enclosing()
        .any(|scope| !scope.incidents().printed_crashes().is_empty());
    if has_printed_crash {
        peer_inspect::count_replies();
    }
}

/// Waits until the peers that have begun to exit are gone. Covers the linked peers of `scope` and
/// of its groups, and the survivors of all scopes.
pub fn wait_for_exiting_peers(scope: &Scope) {
    // A group's peer that only seems to crash may live on, and would then delay each failing test
    // by the whole limit.
    let of_groups = scope
        .enclosing_scopes()
        .iter()
        .flat_map(|group| group.peers().running_linked())
        .filter(|peer| exit_detection::is_dying(peer));
    let mut peers = scope.peers().running_linked();
    peers.extend(of_groups);
    peers.extend(survivors::running_peers());
    drain_output_and_wait_for_exits(peers.iter().cloned(), FINAL_EXIT_TIMEOUT);

    // The exit of a crashed process is reported only after its stack has been symbolized.
    let ended = peers.into_iter().filter(|peer| peer.process.has_ended());
    drain_output_and_wait_for_exits(ended, EXIT_REPORT_TIMEOUT);
}

/// Waits until the linked peers of `scope` that cannot recover are gone.
pub(super) fn wait_for_dying_peers(scope: &Scope) {
    let linked = scope.peers().running_linked().into_iter();
    let dying = linked.filter(|peer| exit_detection::is_dying(peer));
    drain_output_and_wait_for_exits(dying, FINAL_EXIT_TIMEOUT);
}

/// Blocks until the I/O thread has read what the peers of `scope` have printed so far.
pub(super) fn read_pending_output(scope: &Scope) {
    drain_output_and_wait_for_exits(scope.peers().running().into_iter(), Duration::ZERO);
}

/// Blocks until the I/O thread has read the pending output, and then for at most `limit` until
/// those of `peers` that are exiting are gone. Does nothing without peers.
fn drain_output_and_wait_for_exits(peers: impl Iterator<Item = Arc<Incarnation>>, limit: Duration) {
    let peers: Vec<_> = peers.collect();
    if peers.is_empty() {
        return;
    }
    let exiting: Vec<_> = peers
        .iter()
        .filter(|peer| exit_detection::check_for_exit(peer))
        .cloned()
        .collect();

    // The task sends a message after each of its two steps. A send fails if the receiver has timed
    // out.
    let (step_sender, step_receiver) = mpsc::channel();
    io_thread::spawn(async move {
        let incarnations: Vec<_> = peers.iter().map(Arc::as_ref).collect();
        catch_up::with_arrived_input(&incarnations).await;
        let _ = step_sender.send(());

        for peer in exiting {
            peer.lifecycle.wait_gone().await;
        }
        let _ = step_sender.send(());
    });

    // If a wait times out, the report shows whatever is known by then.
    let _ = step_receiver.recv_timeout(PENDING_INPUT_TIMEOUT);
    let _ = step_receiver.recv_timeout(limit);
}

/// Calls [`sync_with_peers`] for the test that the calling thread belongs to, if there is one.
pub fn sync_failing_test() {
    if let Some(test) = current::test_scope() {
        sync_with_peers(&test);
        test.record_waits_for_own_locks();
        // A guard that is dropped right after this then knows that its test is failing.
        test.0
            .plain_test
            .teardown
            .record_test_failure(Instant::now());
    }
}

/// Returns the earliest crash of a linked peer that the calling thread's test has not observed.
/// Waits briefly for peers that are exiting.
pub fn first_unobserved_crash() -> Option<Arc<UnexpectedExit>> {
    let test = current::test_scope()?;
    let linked = test
        .self_and_enclosing()
        .flat_map(|scope| scope.peers().running_linked());
    drain_output_and_wait_for_exits(linked, PANIC_EXIT_TIMEOUT);

    // A crash that the test ignores counts only if there is no other.
    let exits = test
        .self_and_enclosing()
        .flat_map(|scope| scope.incidents().linked_exits());
    exits
        .filter(|exit| exit.is_crash() && exit.may_explain_failure_at(Instant::now()))
        .min_by_key(|exit| (exit.is_ignored(), exit.at))
}

/// Records a panic for the report of the calling thread's test. Returns false if the caller must
/// print the panic. That is the case if the thread belongs to no test, or if the report is already
/// written.
pub fn capture_panic(record: &PanicRecord) -> bool {
    let prints_panics = |_: &Scope| false;
    capture_panic_unless(record, prints_panics)
}

/// Like [`capture_panic`], but also returns false if the test displays its output live.
pub fn capture_panic_unless_live(record: &PanicRecord) -> bool {
    capture_panic_unless(record, |test| test.0.transcript.is_live())
}

/// Implements [`capture_panic`]. If the test `prints_panics`, the panic is recorded all the same,
/// but the result is false, so that the caller prints it.
fn capture_panic_unless(record: &PanicRecord, prints_panics: fn(&Scope) -> bool) -> bool {
    let Some(test) = current::test_scope() else {
        return false;
    };

    let is_printed = prints_panics(&test);
    let is_recorded = test.panics().add(record, is_printed);
    is_recorded && !is_printed
}
