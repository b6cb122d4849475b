//! The exit handler of the harness, and the only place that decides the exit status.
//!
//! It ends the scopes that are left: those of open groups, of peers that have outlived their tests,
//! and of the program. It also reports the results of plain tests.
//!
//! The tests run either under libtest or under `peer::main!()`, which is this library's own runner.
//! The process may exit early, before they have finished.

use std::ffi::{c_int, c_void};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use peer_base::os::exit_reason;
use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, threads};
use peer_report::facts::labels::Labels;
use peer_report::problem::Problem;
use peer_runtime::Crashes;
use peer_runtime::facade::os::{self, process_tree};
use peer_runtime::facade::scope::{self, CleanupVerdict, Scope, ScopeEndReason};
use peer_runtime::facade::verdicts::IncidentPolicy;
use peer_runtime::facade::{cargo, hosts, test_run};

use super::event::{EventSink, RunNote};
use super::outcome::{BodyStatus, IncidentSummary};
use super::plain_test::{ended_tests, thread_exit};
use super::report;
use super::run::shared::used_servers;
use super::run::shared::wire::CheckReply;
use crate::context::runner;
use crate::event::running;
use crate::run_watcher;

/// The exit status of a failed run. Libtest uses the same.
pub(super) const FAILURE_STATUS: u8 = 101;

/// How long the reports and the cleanup after the time-out of a plain test may take. The hung test
/// may hold a lock that they need, such as that of standard error.
const TIME_OUT_EXIT_LIMIT: Duration = Duration::from_secs(180);

/// The test name of a note that is about the whole run.
const NO_TEST: &str = "";

static STATE: ExitState = ExitState {
    installer_pid: AtomicU32::new(0),
    has_harness: AtomicBool::new(false),
    peer_main_sink: OnceLock::new(),
    peer_main_has_failed: OnceLock::new(),
    close_groups: OnceLock::new(),
    running_plain_tests: Mutex::new(Vec::new()),
    has_crash: AtomicBool::new(false),
    has_failed_test: AtomicBool::new(false),
    has_timed_out: AtomicBool::new(false),
};

/// What the exit handler knows about this process. No lock covers the whole struct, because any
/// thread may call `exit`, and a forked child may inherit a held lock.
struct ExitState {
    /// The id of the process that installed the exit handler, or 0. A forked child has a different
    /// id, and therefore skips the handler.
    installer_pid: AtomicU32,
    /// Whether libtest or `peer::main!()` is known to run in this process.
    has_harness: AtomicBool,
    /// The event sink of the run under `peer::main!()`.
    peer_main_sink: OnceLock<EventSink>,
    /// Whether the run under `peer::main!()` has failed. It is set when that run has finished.
    peer_main_has_failed: OnceLock<bool>,
    /// Closes the groups that are still open under libtest.
    close_groups: OnceLock<fn()>,
    /// The scopes of the plain tests that are running. At process exit, the list is empty unless a
    /// test has called `exit` or has timed out.
    running_plain_tests: Mutex<Vec<Scope>>,
    /// Whether a peer has crashed and the crash cannot be attributed to a test. Such a crash fails
    /// the whole run.
    has_crash: AtomicBool,
    /// Whether a test has failed or panicked.
    has_failed_test: AtomicBool,
    /// Whether the time limit of a plain test ends the run. The running tests have their reports
    /// then, and none of them has called `exit`.
    has_timed_out: AtomicBool,
}

/// Installs the exit handler for a process that runs tests.
pub(super) fn install_for_tests() {
    STATE.has_harness.store(true, Ordering::SeqCst);
    install_for_program();
}

/// Installs the exit handler for a process that may or may not run tests. Further calls do nothing.
pub(super) fn install_for_program() {
    let earlier_installer = STATE
        .installer_pid
        .swap(std::process::id(), Ordering::SeqCst);
    if earlier_installer != 0 {
        return;
    }

    // The parent may be cargo or nextest. If so, the keeper kills this process when that one ends.
    if cargo::has_test_executable_name() {
        test_run::record_runner(os::processes::parent_pid());
    }
    scope::let_harness_end_root();
    os::at_exit_with_status(on_exit);
}

#[cfg(feature = "harness")]
pub(super) fn record_main_start(sink: EventSink) {
    STATE.peer_main_sink.get_or_init(|| sink);
}

#[cfg(feature = "harness")]
pub(super) fn record_main_result(has_failed: bool) {
    STATE.peer_main_has_failed.get_or_init(|| has_failed);
}

/// Sets the function with which the exit handler closes the groups that are still open.
pub(super) fn close_groups_with(close: fn()) {
    STATE.close_groups.get_or_init(|| close);
}

/// Makes this process exit with a failure status because of a crash, or of another problem that
/// belongs to no test. The caller must print it.
pub(super) fn fail_run() {
    STATE.has_crash.store(true, Ordering::SeqCst);
}

/// Records that a test has failed or panicked, for a back end whose exit handler does not get the
/// exit status.
pub(super) fn record_test_failure() {
    STATE.has_failed_test.store(true, Ordering::SeqCst);
}

/// Calls `report_tests`, and then ends the process with a failure, because a plain test has timed
/// out.
pub(super) fn exit_after_time_out(report_tests: impl FnOnce()) -> ! {
    STATE.has_timed_out.store(true, Ordering::SeqCst);
    record_test_failure();
    fail_run();
    io_thread::spawn(async {
        io_thread::sleep(TIME_OUT_EXIT_LIMIT).await;
        // The keeper ends all peers.
        os::exit_now(FAILURE_STATUS.into());
    });

    report_tests();
    #[expect(
        clippy::disallowed_methods,
        reason = "libtest waits for the thread of the test"
    )]
    std::process::exit(FAILURE_STATUS.into());
}

pub(super) fn register_plain_test(scope: &Scope) {
    run_watcher::record_start(scope.name());
    STATE.running_plain_tests.lock().push(scope.clone());
}

pub(super) fn running_plain_tests() -> Vec<Scope> {
    STATE.running_plain_tests.lock().clone()
}

pub(super) fn unregister_plain_test(scope: &Scope) {
    run_watcher::record_plain_end(scope.name());
    STATE
        .running_plain_tests
        .lock()
        .retain(|running| running.id() != scope.id());
}

/// Runs inside `exit(requested_status)`. Cleans up, and then replaces the status if it would
/// misstate the result of the run.
extern "C" fn on_exit(requested_status: c_int, _: *mut c_void) {
    if STATE.installer_pid.load(Ordering::SeqCst) != std::process::id() {
        return;
    }

    thread_exit::wait_before_exit();
    run_watcher::record_exit_call();
    let running_tests = running::names();
    let sink = STATE.peer_main_sink.get();
    let has_peer_main = sink.is_some();
    let has_peer_main_finished = STATE.peer_main_has_failed.get().is_some();
    let has_peer_main_passed = STATE.peer_main_has_failed.get() == Some(&false);
    let is_early_exit = if has_peer_main {
        !has_peer_main_finished
    } else {
        !running_tests.is_empty()
    };

    // Under `peer::main!()`, neither a test nor an abandoned thread can choose the status by
    // calling `exit`.
    let mut status = if !has_peer_main {
        requested_status
    } else if has_peer_main_passed {
        0
    } else {
        FAILURE_STATUS.into()
    };

    // The cleanup is left out while the scheduler of `peer::main!()` could start further tests. The
    // keeper then still kills all peers.
    let has_crash_in_cleanup = if is_early_exit && has_peer_main {
        false
    } else {
        scope::run_harness_cleanup(|| {
            // The exiting thread has already lost its thread-locals, so clean up on a new one. If
            // that fails, the keeper still kills all peers.
            threads::run_on_new_thread("peer-exit", move || finish_run(status));
        })
    };
    if is_early_exit && !STATE.has_timed_out.load(Ordering::SeqCst) {
        report::early_exit(running_tests, sink);
    }

    let must_fail = is_early_exit || has_crash_in_cleanup || STATE.has_crash.load(Ordering::SeqCst);
    let seems_successful = exit_reason::code_seen_by_parent(status) == 0;
    if must_fail && seems_successful {
        status = FAILURE_STATUS.into();
    }

    // The portable back end can only guess whether the status 0 is the true one.
    let is_status_known = status != 0 || !is_failure(status);
    run_watcher::record_exit(is_status_known.then_some(status as u8));

    if is_early_exit || status != requested_status {
        // `exit_now` skips the remaining exit handlers, which would make these two calls.
        hosts::disconnect_all();
        process_tree::end_all_trees();
        os::exit_now(status)
    }
}

/// Ends the scopes that are left, reports their incidents and the plain tests, and cleans up.
fn finish_run(status: c_int) {
    if let Some(close_groups) = STATE.close_groups.get() {
        close_groups();
    }
    let exits_with_failure = is_failure(status);
    ended_tests::end_returned_tests(exits_with_failure);

    // A plain test is still running only if some thread has called `exit`, or after a time-out.
    let unfinished_tests = std::mem::take(&mut *STATE.running_plain_tests.lock());
    for test in &unfinished_tests {
        scope::wait_for_exiting_peers(test);
        if !STATE.has_timed_out.load(Ordering::SeqCst) {
            ended_tests::report_unfinished(test);
        }
    }

    let mut remaining = scope::remaining_scopes();
    let has_peers = !remaining.is_empty();
    let runs_tests = runs_tests(has_peers);
    if !runs_tests {
        // A program has no verdict that a crash could change, unless its user asks for one with
        // strict mode.
        scope::root().incidents().add_policy(IncidentPolicy {
            crashes: Crashes::Report,
            ..IncidentPolicy::default()
        });
    }
    // Include the root scope even if it has no peers: it can still have warnings about its checks.
    // `is_test` is true for every other scope, so the root scope is listed once, and last.
    remaining.retain(Scope::is_test);
    remaining.push(scope::root().clone());

    // `RunEnded` stops the peers in order. `ProcessExit` only waits for the crashes in progress,
    // and leaves the peers to the keeper.
    end_scopes(&unfinished_tests, ScopeEndReason::ProcessExit);
    if runs_tests {
        end_scopes(&remaining, ScopeEndReason::RunEnded);
    } else {
        end_scopes(&remaining, ScopeEndReason::ProcessExit);
    }
    report::flush_live();

    // After a failure, only the peers matter, and not the checks that were cut short.
    let body_status = if exits_with_failure {
        BodyStatus::CutShort
    } else {
        BodyStatus::Passed
    };
    for scope in remaining.iter().chain(&unfinished_tests) {
        report_scope_incidents(scope, body_status);
    }
    report_shared_server_incidents();
    if ended_tests::any_has_crash() {
        fail_run();
    }

    // The exit status of a program without tests is no verdict.
    let is_failed_run = exits_with_failure && runs_tests;
    let has_passed = !is_failed_run && !STATE.has_crash.load(Ordering::SeqCst);
    ended_tests::report_and_clean_up_all(ended_tests::RunResult {
        has_failed_test: exits_with_failure,
        has_passed,
    });
    if !has_passed {
        used_servers::keep_all_directories();
    }
    for scope in remaining.iter().chain(&unfinished_tests) {
        report::print_cleanup_result(
            NO_TEST,
            scope.clean_up(CleanupVerdict::passed_if(has_passed)),
        );
    }
}

/// Whether the process is exiting with a failure.
fn is_failure(status: c_int) -> bool {
    if status != 0 {
        return true;
    }

    // Where the exit handler does not get the real exit status, rely on the recorded test failures
    // instead.
    !os::EXIT_HANDLER_GETS_STATUS
        && (STATE.has_failed_test.load(Ordering::SeqCst) || ended_tests::any_seems_failed())
}

fn end_scopes(scopes: &[Scope], reason: ScopeEndReason<'_>) {
    let scopes: Vec<&Scope> = scopes.iter().collect();
    io_thread::handle().block_on(Scope::end(&scopes, reason));
}

/// Whether this process is a test executable. No single sign is enough: it may have its own `main`,
/// and it may be stripped and renamed. It is searched for libtest only if it `has_peers` left.
fn runs_tests(has_peers: bool) -> bool {
    STATE.has_harness.load(Ordering::SeqCst)
        || cargo::has_test_executable_name()
        || (has_peers && runner::has_libtest())
}

/// Prints the incidents of `scope` that no test has reported, and fails the run if they demand it.
fn report_scope_incidents(scope: &Scope, body_status: BodyStatus) {
    // The process is exiting, so no incident can be left for later.
    let must_wait = |_: &_| false;
    let incidents = scope
        .incidents()
        .settle(body_status.verdict_context(), must_wait);
    let summary = IncidentSummary::from_incidents(incidents, body_status);

    // These lines name no test, and the peers of two tests may have the same label.
    let labels = if scope.is_test() {
        Labels::default()
    } else {
        scope.labels()
    };
    print_warnings(summary.warnings, &labels);
    if let Some(problem) = summary.problem {
        print_and_fail_run(problem, &labels);
    }
}

/// Like [`report_scope_incidents`], for the servers of the shared functions that were used.
fn report_shared_server_incidents() {
    let CheckReply {
        failures, warnings, ..
    } = used_servers::check_remaining_incidents();
    // These lines name no test, and each test numbers the shared servers in its own order.
    let labels = Labels::default();
    print_warnings(warnings, &labels);
    for problem in failures.iter().filter_map(|failure| failure.problem()) {
        print_and_fail_run(problem, &labels);
    }
}

fn print_warnings(warnings: Vec<String>, labels: &Labels) {
    for line in warnings {
        report::print_note(NO_TEST, &RunNote::warning(&line, labels));
    }
}

fn print_and_fail_run(problem: Problem, labels: &Labels) {
    let print_failure = |text: &str| {
        let text = labels.replace_names_for_terminal(text);
        let line = format!("{text}; no test expected this, so the run fails");
        report::print_note(NO_TEST, &RunNote::Problem(line));
    };

    match problem {
        Problem::UnnoticedCrash(crashes) => {
            for crash in crashes {
                print_failure(&crash.text);
            }
        }
        Problem::Warned { lines, hint, .. } => {
            for line in lines {
                print_failure(&line);
            }
            report::print_note(NO_TEST, &RunNote::Problem(hint));
        }
        problem => print_failure(&problem.to_string()),
    }
    fail_run();
}
