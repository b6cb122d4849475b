//! Plain `#[test]` and `#[tokio::test]` functions, which libtest runs itself, and the threads that
//! tests start.
//!
//! Libtest runs each test on its own thread, and joins the thread before it prints the result. A
//! test's scope is created when one of its threads first needs a scope. A thread-local destructor
//! ends the scope.
//!
//! Libtest does not tell this library whether a test passed. A panic or a returned `Failure` is
//! therefore reported immediately, while libtest still captures the output. For any other failure,
//! the peers' output goes into that capture as it arrives (`report/forwarded.rs`). All other
//! evidence waits for the exit of the process, and is kept if the run fails.
//!
//! A linked peer outlives a plain test that has left a handle to it, for example in a static, and a
//! line says so. The linked peer of a `#[peer_test]` always ends with its test.
//!
//! # What a report lacks
//! - After a failure that is neither a panic nor a `Failure`, the capture may lack the peers' last
//!   lines, which are in a file beside the bundles. In a process with one test, it also gets a
//!   report and a bundle, usually without stacks.
//! - What the test prints in a `Drop` follows the report of its panic. Under nextest, so do its
//!   warnings and the headline.
//! - After a panic that the test's thread catches, the peers' output goes only to the bundle, until
//!   that thread next starts a peer or asks for a port.
//! - A report lacks a server that another running test has started, if it came from `ct_peer!`, or
//!   if the failed test has a peer with the same label. The starting test takes all lines of that
//!   server as its own. Other reports list the server even if their tests did not use it, and may
//!   show its lines at 0 s.
//! - The report of a test that nextest terminates needs the feature `harness`.

pub(super) mod ended_tests;
mod evidence;
mod hang_watchdog;
mod libtest_thread;
mod running_test;
mod thread_lineage;

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Once};
use std::time::SystemTime;

use peer_base::diag::location::Location;
use peer_node::diag::failure::{self, Failure};
use peer_node::diag::panic::{self, PanicOutput, PanicRecord};
use peer_report::problem::{PanicProblem, Problem};
use peer_runtime::process::client;
use peer_runtime::scope::{self, Scope, TestThreadHooks};
use peer_runtime::state::thread_loan::ThreadLoan;

use super::declare::{BodyError, TESTS};
use super::event::RunNote;
use super::run::shared::used_fixtures;
use super::{exit_handler, outcome, report};
use crate::context::concurrent::{self, RunningTestGuard};
use crate::context::runner;
use crate::context::selection::TestFilter;

pub(crate) use thread_lineage::track_threads;

use self::running_test::PlainTest;
use self::thread_lineage::{ThreadOwner, ThreadRelation, TopLevelThread};

pub(crate) const THREAD_HOOKS: TestThreadHooks = TestThreadHooks {
    existing_scope,
    get_or_create_scope,
    current_loan,
    flush_output,
};

thread_local! {
    /// Whether this thread has already been classified as running a plain test or not.
    static IS_CLASSIFIED: Cell<bool> = const { Cell::new(false) };
}

fn existing_scope() -> Option<Scope> {
    match thread_lineage::current_relation() {
        ThreadRelation::TopLevel(founder) => Some(
            founder
                .test
                .get()?
                .as_ref()
                .inspect(|test| test.unmute_if_panic_caught())?
                .scope()
                .clone(),
        ),
        ThreadRelation::Descendant(owner, _) => inherited_scope(&owner),
        ThreadRelation::StartedByStatic | ThreadRelation::Unknown => None,
    }
}

/// Returns the scope of `owner`. A thread that outlives its test belongs to the whole executable.
fn inherited_scope(owner: &ThreadOwner) -> Option<Scope> {
    match owner {
        ThreadOwner::Scope(scope) => Some(scope),
        ThreadOwner::TopLevel(founder) => founder.test.get()?.as_ref().map(PlainTest::scope),
    }
    .filter(|scope| scope.owns_spawned_threads())
    .cloned()
}

fn get_or_create_scope() -> Option<Scope> {
    let own = existing_scope().or_else(|| (!IS_CLASSIFIED.replace(true)).then(begin_plain_test)?);
    let is_inside = |test: &Scope| {
        own.as_ref().is_none_or(|own| {
            test.enclosing_scopes()
                .iter()
                .any(|group| group.id() == own.id())
        })
    };
    only_running_test().filter(is_inside).or(own)
}

/// Returns the running test, if this process runs no other. Every thread works for that test.
fn only_running_test() -> Option<Scope> {
    // A campaign runs several rounds of its test at once.
    let running = TestFilter::of_this_process().is_one_test().then(|| {
        [
            concurrent::running_scopes(),
            exit_handler::running_plain_tests(),
        ]
        .concat()
    })?;
    <[Scope; 1]>::try_from(running)
        .ok()
        .map(|[test]| test)
        .filter(Scope::owns_spawned_threads)
}

/// Begins the plain test of the calling thread, if there is one.
fn begin_plain_test() -> Option<Scope> {
    // The name of an exiting thread cannot be read, but such a thread has no lineage any more.
    let founder = match thread_lineage::current_relation() {
        ThreadRelation::TopLevel(founder) => Some(founder).inspect(|own| own.record_name()),
        ThreadRelation::Descendant(ThreadOwner::TopLevel(founder), _) => Some(founder),
        ThreadRelation::Unknown if libtest_thread::runs_test() => {
            thread_lineage::register_as_top_level().inspect(|own| own.record_name())
        }
        _ => None,
    };
    if let Some(founder) = founder {
        let name = founder
            .name
            .get()
            .cloned()
            .flatten()
            .filter(|name| libtest_thread::is_test_name(name));
        founder.test.get_or_init(|| {
            name.inspect(|_| install_handlers())
                .map(|name| PlainTest::begin(name, founder.started_at))
        });
    }
    let scope = existing_scope();
    if scope.is_none() && std::thread::current().name() != Some("main") && runner::has_libtest() {
        install_handlers();
    }
    exit_handler::install_for_program();
    scope
}

fn current_loan() -> Option<ThreadLoan> {
    if only_running_test().is_some() {
        return None;
    }
    let (owner, threads) = match thread_lineage::current_relation() {
        ThreadRelation::Descendant(owner, threads) => (owner, threads),
        ThreadRelation::Unknown => {
            warn_if_not_followed();
            return None;
        }
        _ => return None,
    };
    let scope = inherited_scope(&owner).filter(Scope::is_test)?;
    let own = match owner {
        ThreadOwner::TopLevel(founder) => founder
            .presence
            .lock()
            .as_ref()
            .map(RunningTestGuard::lifetime),
        ThreadOwner::Scope(_) => None,
    };
    let other_tests = concurrent::other_running_tests(&scope, own.as_ref(), runner::has_libtest());
    (!other_tests.is_empty()).then_some(ThreadLoan {
        threads,
        other_tests,
    })
}

fn warn_if_not_followed() {
    static WARNED: Once = Once::new();
    if !thread_lineage::is_tracking_threads()
        && !TESTS.is_empty()
        && std::thread::current().name() != Some("main")
    {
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
        let founder = if let ThreadRelation::TopLevel(founder) = thread_lineage::current_relation()
        {
            Some(founder)
        } else {
            None
        };
        if let Some(founder) = &founder {
            founder.is_annotated.store(true, Ordering::SeqCst);
            founder.presence.lock().take();
        }
        Self {
            was_classified: IS_CLASSIFIED.replace(true),
            test_thread: founder,
        }
    }
}

impl Drop for AnnotatedTestGuard {
    fn drop(&mut self) {
        IS_CLASSIFIED.set(self.was_classified);
        self.test_thread
            .iter()
            .for_each(|founder| founder.is_annotated.store(false, Ordering::SeqCst));
    }
}

/// Passes the running plain test of the calling thread to `act`, and whether this is the test's own
/// thread.
fn with_current_test<T>(act: impl FnOnce(&PlainTest, bool) -> T) -> Option<T> {
    match thread_lineage::current_relation() {
        ThreadRelation::TopLevel(founder) => Some(act(founder.test.get()?.as_ref()?, true)),
        ThreadRelation::Descendant(ThreadOwner::TopLevel(founder), _) => founder
            .test
            .get()?
            .as_ref()
            .filter(|test| test.scope().owns_spawned_threads())
            .map(|test| act(test, false)),
        _ => None,
    }
}

/// Installs the handlers that observe test failures and process exit when libtest runs the tests.
pub(super) fn install_handlers() {
    static WATCHED: Once = Once::new();
    WATCHED.call_once(|| {
        client::record_runner(std::os::unix::process::parent_id());
        exit_handler::install_for_tests();
        failure::set_observer(on_failure);
        panic::set_after_print_hook(report::print_postponed);
        failure::set_debug_hook(on_failure_printed);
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
    if scope::has_survivors() || !scope::describe_stale_handles().is_empty() {
        scope::scope();
    }
    used_fixtures::settle_test();
    flush_output();
}

fn flush_output() {
    with_current_test(|test, _| test.flush_output());
}

/// Handles a panic. Always returns false, so that the previous panic hook prints the panic and
/// libtest captures that output.
fn on_panic(record: &PanicRecord) -> bool {
    let (message, location) = (record.message.clone(), Location::parse(&record.location));
    let problem = Problem::Panicked(PanicProblem {
        message,
        at: Some(SystemTime::now()),
        location,
        number: None,
        backtrace: None,
    });
    let is_test = with_current_test(|test, is_own| test.report_panic(problem, is_own)).is_some();
    // Record the failure only for a plain test. A `#[peer_test]` reports its own verdict, and its
    // threads can be recognized by their scope.
    if is_test || scope::existing_scope().is_none() && libtest_thread::runs_test() {
        exit_handler::record_test_failure();
    }
    // If a linked peer of a `#[peer_test]` has crashed, print the crash now, before the panic
    // message. The test's report also shows the crash, but only after the panic message and a
    // possibly long backtrace.
    if !is_test && let Some(crash) = scope::first_unobserved_crash() {
        report::print_captured(&crash.to_string());
    }
    false
}

/// Returns the report that follows the failure, if it is due now.
fn on_failure_printed(failure: &Failure) -> Option<String> {
    // Count the failure only if it is printed as the test's result. The test may also log a failure
    // that it has handled.
    let problem = || outcome::problem_from_body_error(BodyError::from_failure(failure));
    with_current_test(|test, is_own| {
        (is_own && libtest_thread::is_printing_result())
            .then(|| test.record_printed_error(problem()))?
    })?
}
