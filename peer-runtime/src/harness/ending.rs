//! Runs when a test executable exits: stops the peers that have outlived their tests, and reports the results of plain
//! tests.

use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, threads};

use super::event::Note;
use super::plain_test::conclusion::Run;
use super::plain_test::ended;
use super::report;
use crate::api::options::Crashes;
use crate::api::verdict::Verdict;
use crate::os;
use crate::scope::{self, Scope};

/// The id of the process that installed the exit handler, or 0. A forked child has a different id, and therefore skips
/// the handler.
static WATCHED: AtomicU32 = AtomicU32::new(0);

/// Whether a peer has crashed and the crash cannot be attributed to a test. Such a crash fails the whole run.
static HAS_CRASH: AtomicBool = AtomicBool::new(false);

static HAS_FAILED_TEST: AtomicBool = AtomicBool::new(false);

/// The scopes of the plain tests that are running. At process exit, the list is empty unless a test has called `exit`.
static PLAIN_TESTS: Mutex<Vec<Scope>> = Mutex::new(Vec::new());

/// Installs the exit handler for this process. Further calls do nothing.
pub(super) fn arm() {
    if WATCHED.swap(std::process::id(), Ordering::SeqCst) == 0 {
        scope::let_harness_end();
        os::at_exit_with(on_exit);
    }
}

/// Makes this process exit with a failure status because of a crash. The caller must print the crash.
pub(super) fn fail_run() {
    HAS_CRASH.store(true, Ordering::SeqCst);
}

/// Records that a test has failed or panicked. If the run then fails, the exit handler attributes the failure to this
/// test, and does not suspect the plain tests that showed no sign of failure.
pub(super) fn test_failed() {
    HAS_FAILED_TEST.store(true, Ordering::SeqCst);
}

pub(super) fn plain_test_began(scope: &Scope) {
    PLAIN_TESTS.lock().push(scope.clone());
}

pub(super) fn plain_test_ended(scope: &Scope) {
    PLAIN_TESTS.lock().retain(|running| running.id() != scope.id());
}

extern "C" fn on_exit(status: c_int, _: *mut c_void) {
    if WATCHED.load(Ordering::SeqCst) != std::process::id() {
        return;
    }
    // The exiting thread has already lost its thread-locals, so clean up on a new thread. If that thread cannot be
    // started, the keeper still kills all peers.
    let has_late_crash = scope::end_by_harness(|| {
        threads::run_apart("peer-exit", move || conclude(status));
    });
    if (has_late_crash || HAS_CRASH.load(Ordering::SeqCst)) && status == 0 {
        report::fail_process();
    }
}

fn conclude(status: c_int) {
    let seems_failed = HAS_FAILED_TEST.load(Ordering::SeqCst) || ended::any_seems_failed();
    // Only the Linux back end passes the real exit status to the exit handler. With the portable back end, rely on the
    // recorded test failures instead.
    let has_failed = if cfg!(linux_backend) { status != 0 } else { seems_failed };
    let unfinished = std::mem::take(&mut *PLAIN_TESTS.lock());
    unfinished.iter().for_each(scope::settle_fully);
    let remaining = scope::remaining_scopes();
    let stop = |scope: Scope| io_thread::run(async move { scope.stop_survivors().await });
    // Start all stops before waiting for any of them, so that they run concurrently.
    for stopped in remaining.iter().cloned().map(stop).collect::<Vec<_>>() {
        threads::block_on(stopped);
    }
    report::flush_live();
    remaining.iter().chain(&unfinished).for_each(report_crashes);
    if ended::conclude(Run { has_failed, is_explained: seems_failed }) {
        fail_run();
    }
    let has_passed = !has_failed && !HAS_CRASH.load(Ordering::SeqCst);
    for scope in remaining.iter().chain(&unfinished).chain([scope::root()]) {
        report::print_cleared("", scope.clear_now(has_passed));
    }
}

/// Prints the crashes that no test has observed.
fn report_crashes(scope: &Scope) {
    for exit in scope.incidents().unknown_unlinked_crashes() {
        report::print_note("", &Note::Caveat(format!("{exit}; it is not linked to a test")));
    }
    for exit in scope.incidents().take(Verdict::Fails, Crashes::Fail) {
        report::print_note("", &Note::Problem(format!("{exit}; no test expected this, so the run fails")));
        fail_run();
    }
}
