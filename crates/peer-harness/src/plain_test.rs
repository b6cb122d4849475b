//! Plain `#[test]` and `#[tokio::test]` functions, which libtest runs itself, and the threads that
//! tests start.
//!
//! Libtest runs each test on its own thread, and joins the thread before it prints the result. A
//! test's scope is created when one of its threads first needs a scope. A thread-local destructor
//! ends the scope (`thread_exit.rs`).
//!
//! A *top-level thread* is one that the main thread has started, as libtest does for each test. Its
//! descendants are the threads that it starts, directly or not.
//!
//! Libtest does not tell this library whether a test passed. A panic or a returned `Failure` is
//! therefore reported immediately, while libtest still captures the output. For any other failure,
//! the peers' output goes into that capture as it arrives (`report/output_forwarder.rs`). All other
//! evidence waits for the exit of the process, and is kept if the run fails. If the process runs
//! only one test, its exit status is that test's result, so the test's peers wait for it, too. The
//! first step of their stop does not wait, so that they are judged as if they had stopped at once.
//! It waits only if the test has just dropped an object in a node, which a report may still need.
//!
//! The panic of a descendant or a task fails no test. A report lists it after the test's own
//! failure (`background_panics.rs`). Until the test ends, it has a bundle in case the process aborts
//! (`provisional_bundles.rs`).
//!
//! A linked peer outlives a plain test that has left a handle to it, for example in a static, and a
//! line says so. The linked peer of a `#[peer_test]` always ends with its test.
//!
//! # What a report lacks
//! - After a failure that is neither a panic nor a `Failure`, the capture may lack the peers' last
//!   lines, which are in a file beside the bundles. In a process with one test, it also gets a
//!   report and a bundle, which lack the text of its error.
//! - What the test prints in a `Drop` follows the report of its panic. Under nextest, so do its
//!   warnings and the headline.
//! - After a panic that the test's thread catches, the peers' output goes only to the bundle, until
//!   that thread next starts a peer or asks for a port.
//! - A report lacks a server that another running test has started, if it came from `ct_peer!`, or
//!   if the failed test has a peer with the same label. The starting test takes all lines of that
//!   server as its own. Other reports list the server even if their tests did not use it, and may
//!   show its lines at 0 s.
//! - A test that hangs gets no source location while its thread computes, until nextest or
//!   `PEER_PLAIN_TIMETRAP` ends it.
//! - The report of a test that nextest terminates needs the feature `harness`.

mod background_panics;
pub(super) mod ended_tests;
mod evidence;
mod hang_watchdog;
mod libtest_thread;
#[cfg(feature = "harness")]
mod provisional_bundles;
mod running_test;
pub(super) mod thread_exit;
mod thread_lineage;
mod timetrap;

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Once};
use std::time::SystemTime;

use peer_base::diag::location::Location;
use peer_node::diag::failure::{self, Failure};
use peer_node::diag::panic::{self, PanicOutput, PanicRecord};
use peer_report::problem::{PanicProblem, PanicSource};
use peer_runtime::facade::os::processes;
use peer_runtime::facade::scope::{self, PoolThread, Scope, TestThreadHooks};
use peer_runtime::facade::test_run;

use super::declare::{BodyError, TESTS};
use super::event::RunNote;
use super::report::LibtestReporter;
use super::run::shared::{output_follower, used_servers};
use super::{exit_handler, outcome, report};
use crate::context::concurrent::{self, RunningTestGuard};
use crate::context::runner;
use crate::context::selection::TestFilter;

pub(crate) use thread_lineage::track_threads;

use self::running_test::{PlainTest, TestThread};
use self::thread_lineage::{ThreadOwner, ThreadRelation, TopLevelThread};

/// The functions through which `peer-runtime` finds the test of a thread.
pub(crate) const THREAD_HOOKS: TestThreadHooks = TestThreadHooks {
    existing_scope,
    get_or_create_scope,
    current_pool_thread,
    flush_output,
};

thread_local! {
    /// Whether this thread has already been classified as running a plain test or not.
    static IS_CLASSIFIED: Cell<bool> = const { Cell::new(false) };
}

/// Returns the scope of the calling thread's test, if that scope exists already.
fn existing_scope() -> Option<Scope> {
    match thread_lineage::current_relation() {
        ThreadRelation::TopLevel(thread) => {
            let test = thread.plain_test()?;
            // A panic mutes the peers' output. Nothing announces that the test has caught its
            // panic, so check whenever it uses this library again.
            test.unmute_if_panic_caught();
            Some(test.scope().clone())
        }
        ThreadRelation::Descendant(owner, _) => inherited_scope(&owner),
        ThreadRelation::StartedByStatic | ThreadRelation::Unknown => None,
    }
}

/// Returns the scope that a thread inherits from `owner`. Returns `None` if the thread has outlived
/// its test, because it then belongs to the whole executable.
fn inherited_scope(owner: &ThreadOwner) -> Option<Scope> {
    let scope = match owner {
        ThreadOwner::Scope(scope) => scope,
        ThreadOwner::TopLevel(thread) => thread.plain_test()?.scope(),
    };
    scope.owns_spawned_threads().then(|| scope.clone())
}

/// Returns the scope of the calling thread's test, and creates that of a plain test if necessary.
/// Returns `None` if the thread belongs to no test.
fn get_or_create_scope() -> Option<Scope> {
    let mut thread_scope = existing_scope();
    // Only the first call on each thread can begin a plain test.
    if thread_scope.is_none() && !IS_CLASSIFIED.get() {
        IS_CLASSIFIED.set(true);
        thread_scope = begin_plain_test();
    }

    // If this process runs only one test, a thread works for that test even if it has no scope, or
    // was started by one of the test's groups.
    let Some(test) = only_running_test() else {
        return thread_scope;
    };
    let is_group_of_test = |scope: &Scope| {
        test.enclosing_scopes()
            .iter()
            .any(|group| group.id() == scope.id())
    };
    let works_for_only_test = thread_scope.as_ref().is_none_or(is_group_of_test);
    if works_for_only_test {
        Some(test)
    } else {
        thread_scope
    }
}

/// Returns the running test, if this process runs no other. Every thread works for that test,
/// until the test begins to end.
fn only_running_test() -> Option<Scope> {
    if !TestFilter::of_this_process().is_one_test() {
        return None;
    }

    // There may still be several scopes, because a campaign runs several rounds of its test at
    // once.
    let mut running = concurrent::running_scopes();
    running.extend(exit_handler::running_plain_tests());
    let [test] = <[Scope; 1]>::try_from(running).ok()?;
    test.owns_spawned_threads().then_some(test)
}

/// Begins the plain test of the calling thread, if there is one, and returns its scope. Installs
/// the exit handler in any case.
fn begin_plain_test() -> Option<Scope> {
    if let Some(thread) = find_top_level_thread() {
        let thread_name = thread.name.get().cloned().flatten();
        let test_name = thread_name.filter(|name| libtest_thread::is_test_name(name));
        thread.test.get_or_init(|| {
            let name = test_name?;
            install_handlers();
            let own_thread = *thread.own_thread.get()?;
            Some(PlainTest::begin(name, own_thread, thread.started_at))
        });
    }

    let scope = existing_scope();
    // A thread of no test, as in a pool, may still start peers for the tests of this executable.
    if scope.is_none() && !is_main_thread() && runner::has_libtest() {
        install_handlers();
    }
    exit_handler::install_for_program();
    scope
}

/// Returns the top-level thread that the calling thread is, or descends from. Its name is recorded.
fn find_top_level_thread() -> Option<Arc<TopLevelThread>> {
    let this_thread = match thread_lineage::current_relation() {
        ThreadRelation::TopLevel(thread) => thread,
        ThreadRelation::Descendant(ThreadOwner::TopLevel(ancestor), _) => return Some(ancestor),
        // This build cannot track threads, so the test's thread has no record yet.
        ThreadRelation::Unknown if libtest_thread::runs_test() => {
            thread_lineage::register_as_top_level()?
        }
        ThreadRelation::Descendant(ThreadOwner::Scope(_), _)
        | ThreadRelation::StartedByStatic
        | ThreadRelation::Unknown => return None,
    };

    // Reading the name would fail on an exiting thread, but such a thread has returned above.
    this_thread.record_identity();
    Some(this_thread)
}

fn is_main_thread() -> bool {
    std::thread::current().name() == Some("main")
}

/// Describes the calling thread if one test has started it and other tests are running. The thread
/// may belong to a pool, and be working for one of those. Its scope then keeps the peers, the ports
/// and the directory that the thread takes alive until those tests have ended.
fn current_pool_thread() -> Option<PoolThread> {
    if only_running_test().is_some() {
        return None;
    }

    let (owner, threads) = match thread_lineage::current_relation() {
        ThreadRelation::Descendant(owner, threads) => (owner, threads),
        ThreadRelation::Unknown => {
            warn_if_threads_untracked();
            return None;
        }
        ThreadRelation::TopLevel(_) | ThreadRelation::StartedByStatic => return None,
    };
    let scope = inherited_scope(&owner).filter(Scope::is_test)?;

    // The thread of a plain test counts as a running test. Identify it, to leave it out below.
    let test_lifetime = match owner {
        ThreadOwner::TopLevel(thread) => thread
            .running_guard
            .lock()
            .as_ref()
            .map(RunningTestGuard::lifetime),
        ThreadOwner::Scope(_) => None,
    };
    let other_tests =
        concurrent::other_running_tests(&scope, test_lifetime.as_ref(), runner::has_libtest());
    (!other_tests.is_empty()).then_some(PoolThread {
        threads,
        other_tests,
    })
}

/// Warns once if this build cannot tell which test has started the calling thread.
fn warn_if_threads_untracked() {
    static WARNED: Once = Once::new();
    if !thread_lineage::is_tracking_threads() && !TESTS.is_empty() && !is_main_thread() {
        let text = "in this build, a thread does not belong to the test that has started it, so \
                    its peers, ports and directory last until the executable exits; pass the \
                    test's `peer::scope()` to it, and call `enter()` there";
        WARNED.call_once(|| report::print_note("", &RunNote::Warning(text.to_owned())));
    }
}

/// A guard that prevents the calling thread from being treated as a plain test. The guard is needed
/// because libtest's threads look the same for a `#[peer_test]` and for a plain test.
pub(super) struct AnnotatedTestGuard {
    was_classified: bool,
    test_thread: Option<Arc<TopLevelThread>>,
}

impl AnnotatedTestGuard {
    pub(super) fn new() -> Self {
        let test_thread = match thread_lineage::current_relation() {
            ThreadRelation::TopLevel(thread) => Some(thread),
            // A build that tracks threads has already waited, before it started this thread.
            _ if !thread_lineage::is_tracking_threads() => {
                thread_exit::wait_for_pending_ends();
                None
            }
            _ => None,
        };
        if let Some(thread) = &test_thread {
            thread.is_annotated.store(true, Ordering::SeqCst);
            // A `#[peer_test]` counts as running through its scope, so its thread must not count,
            // too.
            thread.running_guard.lock().take();
        }

        Self {
            was_classified: IS_CLASSIFIED.replace(true),
            test_thread,
        }
    }
}

impl Drop for AnnotatedTestGuard {
    fn drop(&mut self) {
        IS_CLASSIFIED.set(self.was_classified);
        if let Some(thread) = &self.test_thread {
            thread.is_annotated.store(false, Ordering::SeqCst);
        }
    }
}

/// Calls `act` with the running plain test of the calling thread. Returns `None` if there is none.
fn with_current_test<T>(act: impl FnOnce(&PlainTest, TestThread) -> T) -> Option<T> {
    match thread_lineage::current_relation() {
        ThreadRelation::TopLevel(thread) => {
            let test = thread.plain_test()?;
            Some(act(test, TestThread::TopLevel))
        }
        ThreadRelation::Descendant(ThreadOwner::TopLevel(ancestor), _) => {
            let test = ancestor.plain_test()?;
            let has_outlived_test = !test.scope().owns_spawned_threads();
            if has_outlived_test {
                return None;
            }
            Some(act(test, TestThread::Descendant))
        }
        // The thread belongs to an entered scope (as in a `#[peer_test]`), to all tests, or to no
        // known test.
        ThreadRelation::Descendant(ThreadOwner::Scope(_), _)
        | ThreadRelation::StartedByStatic
        | ThreadRelation::Unknown => None,
    }
}

/// Installs the handlers that observe test failures and process exit when libtest runs the tests.
pub(super) fn install_handlers() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        // If the parent is cargo or nextest, the keeper kills this process when that one ends.
        test_run::record_runner(processes::parent_pid());
        exit_handler::install_for_tests();
        failure::set_observer(on_failure);
        panic::set_after_print_hook(report::print_postponed);
        failure::set_debug_hook(on_failure_printed);
        if LibtestReporter::default().is_live() && !runner::is_captured_by_nextest() {
            output_follower::show_in(report::live_sink());
        }
    });

    // A thread that is panicking cannot change the panic hook.
    if !std::thread::panicking() {
        panic::record_panics(PanicOutput::Capture(on_panic));
    }
}

/// Called when a test fails. Reads the pending output of the test's peers, and waits briefly for
/// exiting peers.
///
/// A test that has used a shared server only through its port has not called this crate, and so has
/// no scope yet. This function creates the scope in that case, so that the test gets a report.
fn on_failure() {
    let may_have_used_other_tests_peer =
        scope::has_survivors() || !scope::describe_stale_handles().is_empty();
    if may_have_used_other_tests_peer {
        // Asking for the scope creates it.
        scope::scope();
    }
    used_servers::settle_test();
    flush_output();
}

/// Waits until libtest has captured what the peers of the calling thread's test have printed.
fn flush_output() {
    with_current_test(|test, _| test.flush_output());
}

/// Handles a panic. Always returns false, so that the previous panic hook prints the panic and
/// libtest captures that output.
fn on_panic(record: &PanicRecord) -> bool {
    let reported = with_current_test(|test, thread| {
        test.handle_panic(PanicProblem {
            message: record.message.clone(),
            at: Some(SystemTime::now()),
            location: Location::parse(&record.location),
            number: None,
            backtrace: None,
            background: panic_source(thread).map(Box::new),
        });
    });
    let is_plain_test = reported.is_some();

    // Record the failure only for a plain test, which may have no scope yet. A `#[peer_test]`
    // reports its own verdict, and its threads can be recognized by their scope.
    if is_plain_test || (scope::existing_scope().is_none() && libtest_thread::runs_test()) {
        exit_handler::record_test_failure();
    }

    // If a linked peer of a `#[peer_test]` has crashed, print the crash now, before the panic
    // message. The test's report also shows the crash, but only after the panic message and a
    // possibly long backtrace.
    if !is_plain_test && let Some(crash) = scope::first_unobserved_crash() {
        report::print_captured(&crash.to_string());
    }
    false
}

/// Returns the part of its test that the calling thread is running, or `None` for the test's own
/// code.
fn panic_source(thread: TestThread) -> Option<PanicSource> {
    match thread {
        TestThread::Descendant => {
            let name = std::thread::current().name().map(str::to_owned);
            Some(PanicSource::Thread { name })
        }
        TestThread::TopLevel => libtest_thread::is_polling_task().then_some(PanicSource::Task),
    }
}

/// Called when a `Failure` is formatted with `Debug`. Returns the report to print after it, if that
/// report cannot wait.
fn on_failure_printed(failure: &Failure) -> Option<String> {
    let report = with_current_test(|test, thread| {
        // Count the failure only if it is printed as the test's result. The test may also log a
        // failure that it has handled.
        if thread != TestThread::TopLevel || !libtest_thread::is_printing_result() {
            return None;
        }

        let problem = outcome::problem_from_body_error(BodyError::from_failure(failure));
        test.record_printed_error(problem)
    });
    report.flatten()
}
