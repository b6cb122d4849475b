//! Runs when a process that has started peers exits. Ends the scopes that are left, which are those of the peers that
//! have outlived their tests and the scope of the program, and reports the results of plain tests.

use std::ffi::{c_int, c_void};
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use peer_base::diag::libraries::libtest;
use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, name, threads};
use peer_report::problem::Problem;
use peer_runtime::api::options::Crashes;
use peer_runtime::api::warning::Policy;
use peer_runtime::scope::{Occasion, Scope};
use peer_runtime::util::cargo;
use peer_runtime::{os, scope};

use super::event::Note;
use super::outcome::{Consequences, Ended};
use super::plain_test::ended;
use super::report;

/// The id of the process that installed the exit handler, or 0. A forked child has a different id, and therefore skips
/// the handler.
static WATCHED: AtomicU32 = AtomicU32::new(0);

/// Whether a peer has crashed and the crash cannot be attributed to a test. Such a crash fails the whole run.
static HAS_CRASH: AtomicBool = AtomicBool::new(false);

static HAS_FAILED_TEST: AtomicBool = AtomicBool::new(false);

/// The scopes of the plain tests that are running. At process exit, the list is empty unless a test has called `exit`.
static PLAIN_TESTS: Mutex<Vec<Scope>> = Mutex::new(Vec::new());

/// Whether libtest or `peer::main!()` is known to run in this process.
static HAS_HARNESS: AtomicBool = AtomicBool::new(false);

/// Installs the exit handler for a process that runs tests.
pub(super) fn arm() {
    HAS_HARNESS.store(true, Ordering::SeqCst);
    arm_for_program();
}

/// Installs the exit handler for a process that may or may not run tests. Further calls do nothing.
pub(super) fn arm_for_program() {
    if WATCHED.swap(std::process::id(), Ordering::SeqCst) == 0 {
        scope::let_harness_end();
        os::at_exit_with(on_exit);
    }
}

/// Makes this process exit with a failure status because of a crash. The caller must print the crash.
pub(super) fn fail_run() {
    HAS_CRASH.store(true, Ordering::SeqCst);
}

/// Records that a test has failed or panicked, for a back end whose exit handler does not get the exit status.
pub(super) fn test_failed() {
    HAS_FAILED_TEST.store(true, Ordering::SeqCst);
}

pub(super) fn plain_test_began(scope: &Scope) {
    PLAIN_TESTS.lock().push(scope.clone());
}

pub(super) fn plain_tests() -> Vec<Scope> {
    PLAIN_TESTS.lock().clone()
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
    let seems_failed = || HAS_FAILED_TEST.load(Ordering::SeqCst) || ended::any_seems_failed();
    // Only the Linux back end passes the real exit status to the exit handler. With the portable back end, rely on the
    // recorded test failures instead.
    let has_failed = if os::IS_LINUX_BACKEND { status != 0 } else { seems_failed() };
    let unfinished = std::mem::take(&mut *PLAIN_TESTS.lock());
    unfinished.iter().for_each(scope::settle_fully);
    let mut remaining = scope::remaining_scopes();
    let runs_tests = runs_tests(!remaining.is_empty());
    if !runs_tests {
        // A program has no verdict that a crash could change, unless its user asks for one with strict mode.
        scope::root().incidents().add_policy(Policy { crashes: Crashes::Report, ..Policy::default() });
    }
    // A scope without peers can still have warnings about its checks.
    remaining.retain(Scope::is_test);
    remaining.push(scope::root().clone());
    let ending = remaining.iter().map(|scope| (scope, runs_tests)).chain(unfinished.iter().map(|scope| (scope, false)));
    // After a failure, as after a skip, only the peers matter, and not the checks that were cut short.
    let all = conclude_together(ending.collect(), if has_failed { Ended::Skipped } else { Ended::Passed });
    report::flush_live();
    all.into_iter().for_each(print);
    if ended::any_has_crash() {
        fail_run();
    }
    let has_passed = !(has_failed && runs_tests || HAS_CRASH.load(Ordering::SeqCst));
    ended::conclude(has_failed, has_passed);
    for scope in remaining.iter().chain(&unfinished) {
        report::print_cleared("", scope.clear_now(has_passed));
    }
}

/// Whether this process is a test executable. It may have its own `main`, and it may be stripped and renamed.
fn runs_tests(has_peers: bool) -> bool {
    let has_libtest =
        || std::fs::read(name::own_path()).is_ok_and(|own| os::contains(&own, &libtest::private_variable()));
    HAS_HARNESS.load(Ordering::SeqCst)
        || cargo::has_name_of_test()
        || has_peers && !os::functions::has_symbols() && has_libtest()
}

/// Ends the scopes concurrently. Each comes with whether its peers are to be stopped.
fn conclude_together(scopes: Vec<(&Scope, bool)>, ended: Ended) -> Vec<Consequences> {
    let stopping: Vec<_> = scopes.iter().filter_map(|(scope, stops)| stops.then_some(*scope)).collect();
    io_thread::handle().block_on(Scope::prepare_last_stop(&stopping));
    let conclude = |(scope, stops): (&Scope, bool)| {
        Consequences::of(scope.conclude(if stops { Occasion::RunEnded } else { Occasion::Exit }).incidents, ended)
    };
    std::thread::scope(|threads| {
        let spawn =
            |scope| std::thread::Builder::new().spawn_scoped(threads, move || conclude(scope)).map_err(|_| scope);
        let all: Vec<_> = scopes.into_iter().map(spawn).collect();
        // If a thread cannot start, this thread does its work.
        let join =
            |thread: std::thread::ScopedJoinHandle<'_, _>| thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        all.into_iter().map(|spawned| spawned.map_or_else(conclude, join)).collect()
    })
}

fn print(Consequences { problem, warnings }: Consequences) {
    warnings.into_iter().for_each(|line| report::print_note("", &Note::Caveat(line)));
    let (lines, hint) = match problem {
        None => return,
        Some(Problem::UnnoticedCrash(exits)) => (exits.into_iter().map(|exit| exit.text).collect(), None),
        Some(Problem::Warned { lines, hint, .. }) => (lines, Some(hint)),
        Some(problem) => (vec![problem.to_string()], None),
    };
    let lines = lines.into_iter().map(|line| format!("{line}; no test expected this, so the run fails"));
    lines.chain(hint).for_each(|line| report::print_note("", &Note::Problem(line)));
    fail_run();
}
