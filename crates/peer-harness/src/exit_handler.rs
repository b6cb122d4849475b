//! The exit handler of the harness, and the only place that decides the exit status.
//!
//! It ends the scopes that are left: those of open groups, of peers that have outlived their tests,
//! and of the program. It also reports the results of plain tests.

use std::ffi::{c_int, c_void};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, threads};
use peer_report::problem::Problem;
use peer_runtime::options::Crashes;
use peer_runtime::process::client;
use peer_runtime::scope::{self, Scope, ScopeEndReason};
use peer_runtime::util::cargo;
use peer_runtime::verdicts::warning::IncidentPolicy;
use peer_runtime::{hosts, os};

use super::event::{EventSink, RunNote};
use super::outcome::{BodyStatus, IncidentSummary};
use super::plain_test::ended_tests;
use super::report;
use super::run::shared::used_fixtures;
use super::run::shared::wire::CheckReply;
use crate::context::runner;
use crate::event::running;

/// The exit status of a failed run. Libtest uses the same.
pub(super) const FAILURE_STATUS: u8 = 101;

/// The event sink of the run under `peer::main!()`, and whether that run has failed.
static MAIN_SINK: OnceLock<EventSink> = OnceLock::new();
static MAIN_HAS_FAILED: OnceLock<bool> = OnceLock::new();

/// Closes the groups that are still open under libtest.
static CLOSE_GROUPS: OnceLock<fn()> = OnceLock::new();

/// The id of the process that installed the exit handler, or 0. A forked child has a different id,
/// and therefore skips the handler.
static INSTALLER_PID: AtomicU32 = AtomicU32::new(0);

/// Whether a peer has crashed and the crash cannot be attributed to a test. Such a crash fails the
/// whole run.
static HAS_CRASH: AtomicBool = AtomicBool::new(false);

static HAS_FAILED_TEST: AtomicBool = AtomicBool::new(false);

/// The scopes of the plain tests that are running. At process exit, the list is empty unless a test
/// has called `exit`.
static RUNNING_PLAIN_TESTS: Mutex<Vec<Scope>> = Mutex::new(Vec::new());

/// Whether libtest or `peer::main!()` is known to run in this process.
static HAS_HARNESS: AtomicBool = AtomicBool::new(false);

/// Installs the exit handler for a process that runs tests.
pub(super) fn install_for_tests() {
    HAS_HARNESS.store(true, Ordering::SeqCst);
    install_for_program();
}

/// Installs the exit handler for a process that may or may not run tests. Further calls do nothing.
pub(super) fn install_for_program() {
    if INSTALLER_PID.swap(std::process::id(), Ordering::SeqCst) == 0 {
        if cargo::has_test_executable_name() {
            client::record_runner(std::os::unix::process::parent_id());
        }
        scope::let_harness_end_root();
        os::at_exit_with_status(on_exit);
    }
}

#[cfg(feature = "harness")]
pub(super) fn record_main_start(sink: EventSink) {
    MAIN_SINK.get_or_init(|| sink);
}

#[cfg(feature = "harness")]
pub(super) fn record_main_result(has_failed: bool) {
    MAIN_HAS_FAILED.get_or_init(|| has_failed);
}

pub(super) fn close_groups_with(close: fn()) {
    CLOSE_GROUPS.get_or_init(|| close);
}

/// Makes this process exit with a failure status because of a crash. The caller must print the
/// crash.
pub(super) fn fail_run() {
    HAS_CRASH.store(true, Ordering::SeqCst);
}

/// Records that a test has failed or panicked, for a back end whose exit handler does not get the
/// exit status.
pub(super) fn record_test_failure() {
    HAS_FAILED_TEST.store(true, Ordering::SeqCst);
}

pub(super) fn register_plain_test(scope: &Scope) {
    RUNNING_PLAIN_TESTS.lock().push(scope.clone());
}

pub(super) fn running_plain_tests() -> Vec<Scope> {
    RUNNING_PLAIN_TESTS.lock().clone()
}

pub(super) fn unregister_plain_test(scope: &Scope) {
    RUNNING_PLAIN_TESTS
        .lock()
        .retain(|running| running.id() != scope.id());
}

extern "C" fn on_exit(passed: c_int, _: *mut c_void) {
    if INSTALLER_PID.load(Ordering::SeqCst) != std::process::id() {
        return;
    }
    let (running, sink) = (running::names(), MAIN_SINK.get());
    let is_early = MAIN_HAS_FAILED.get().is_none() && (sink.is_some() || !running.is_empty());
    // Under `peer::main!()`, neither a test nor an abandoned thread can choose the status by
    // calling `exit`.
    let status = sink.map_or(passed, |_| {
        if MAIN_HAS_FAILED.get() == Some(&false) {
            0
        } else {
            FAILURE_STATUS.into()
        }
    });
    // The exiting thread has already lost its thread-locals, so clean up on a new thread. Without
    // the cleanup, the keeper still kills all peers. It is left out while the scheduler of
    // `peer::main!()` could start further tests.
    let clean_up = || _ = threads::run_on_new_thread("peer-exit", move || finish_run(status));
    let has_late_crash = !(is_early && sink.is_some()) && scope::run_harness_cleanup(clean_up);
    if is_early {
        report::early_exit(running, sink);
    }
    // The parent process sees only the lowest eight bits of the status.
    let must_fail = is_early || has_late_crash || HAS_CRASH.load(Ordering::SeqCst);
    let status = if must_fail && status & 0xff == 0 {
        FAILURE_STATUS.into()
    } else {
        status
    };
    if is_early || status != passed {
        // This skips the remaining exit handlers, among them these two.
        hosts::disconnect_all();
        client::end_keeper();
        os::exit_now(status)
    }
}

fn finish_run(status: c_int) {
    CLOSE_GROUPS.get().inspect(|close| close());
    let seems_failed = || HAS_FAILED_TEST.load(Ordering::SeqCst) || ended_tests::any_seems_failed();
    // Only the Linux back end passes the real exit status to the exit handler. With the portable
    // back end, rely on the recorded test failures instead.
    let has_failed = status != 0 || !os::IS_LINUX_BACKEND && seems_failed();
    let unfinished = std::mem::take(&mut *RUNNING_PLAIN_TESTS.lock());
    unfinished.iter().for_each(scope::wait_for_exiting_peers);
    let mut remaining = scope::remaining_scopes();
    let runs_tests = runs_tests(!remaining.is_empty());
    if !runs_tests {
        // A program has no verdict that a crash could change, unless its user asks for one with
        // strict mode.
        scope::root().incidents().add_policy(IncidentPolicy {
            crashes: Crashes::Report,
            ..IncidentPolicy::default()
        });
    }
    // A scope without peers can still have warnings about its checks.
    remaining.retain(Scope::is_test);
    remaining.push(scope::root().clone());
    let occasion = if runs_tests {
        ScopeEndReason::RunEnded
    } else {
        ScopeEndReason::ProcessExit
    };
    for (scopes, occasion) in [
        (&unfinished, ScopeEndReason::ProcessExit),
        (&remaining, occasion),
    ] {
        io_thread::handle().block_on(Scope::end(&Vec::from_iter(scopes), occasion));
    }
    report::flush_live();
    // After a failure, only the peers matter, and not the checks that were cut short.
    let ended = if has_failed {
        BodyStatus::CutShort
    } else {
        BodyStatus::Passed
    };
    for scope in remaining.iter().chain(&unfinished) {
        report_incidents(IncidentSummary::from_incidents(
            scope.incidents().settle(ended.verdict_context(), |_| false),
            ended,
        ));
    }
    let CheckReply { failures, warnings } = used_fixtures::check_remaining_incidents();
    report_incidents(IncidentSummary {
        problem: None,
        warnings,
    });
    failures.iter().for_each(|failure| {
        report_incidents(IncidentSummary {
            problem: failure.problem(),
            warnings: Vec::new(),
        })
    });
    if ended_tests::any_has_crash() {
        fail_run();
    }
    let has_passed = !(has_failed && runs_tests || HAS_CRASH.load(Ordering::SeqCst));
    ended_tests::report_and_clean_up_all(has_failed, has_passed);
    if !has_passed {
        used_fixtures::keep_all_directories();
    }
    for scope in remaining.iter().chain(&unfinished) {
        report::print_cleanup_result("", scope.clean_up(has_passed));
    }
}

/// Whether this process is a test executable. It may have its own `main`, and it may be stripped
/// and renamed.
fn runs_tests(has_peers: bool) -> bool {
    HAS_HARNESS.load(Ordering::SeqCst)
        || cargo::has_test_executable_name()
        || has_peers && runner::has_libtest()
}

fn report_incidents(IncidentSummary { problem, warnings }: IncidentSummary) {
    warnings
        .into_iter()
        .for_each(|line| report::print_note("", &RunNote::Warning(line)));
    let (lines, hint) = match problem {
        None => return,
        Some(Problem::UnnoticedCrash(exits)) => {
            (exits.into_iter().map(|exit| exit.text).collect(), None)
        }
        Some(Problem::Warned { lines, hint, .. }) => (lines, Some(hint)),
        Some(problem) => (vec![problem.to_string()], None),
    };
    let lines = lines
        .into_iter()
        .map(|line| format!("{line}; no test expected this, so the run fails"));
    lines
        .chain(hint)
        .for_each(|line| report::print_note("", &RunNote::Problem(line)));
    fail_run();
}
