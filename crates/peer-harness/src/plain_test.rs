//! Plain `#[test]` and `#[tokio::test]` functions, which libtest runs itself.
//!
//! Libtest runs each test on its own thread, and joins the thread before it prints the result. A test's scope is
//! created when its thread first needs a scope. A thread-local destructor ends the scope.
//!
//! Libtest does not tell this library whether a test passed. A panic is therefore reported immediately, while libtest
//! still captures the output. All other evidence waits for the exit of the process, and is kept if the run fails.

pub(super) mod ended;
mod evidence;
mod role;
mod running;
mod thread;

use std::cell::{Cell, RefCell};
use std::sync::Once;
use std::time::SystemTime;

use peer_base::diag::libraries::libtest;
use peer_base::diag::location::Location;
use peer_node::diag::failure::{self, Failure};
use peer_node::diag::panic::{self, PanicOutput, Record};
use peer_report::problem::{PanicProblem, Problem};
use peer_runtime::process::client;
use peer_runtime::scope::{self, Scope};

use self::role::Role;
use self::running::PlainTest;
use super::declare::BodyError;
use super::event::Note;
use super::{ending, outcome, report};

thread_local! {
    static TEST: RefCell<Option<PlainTest>> = const { RefCell::new(None) };
    /// Whether this thread has already been classified as running a plain test or not.
    static IS_KNOWN: Cell<bool> = const { Cell::new(false) };
}

/// Returns the scope of the plain test that runs on the calling thread. The first call on that thread creates the
/// scope.
pub(crate) fn scope() -> Option<Scope> {
    if !IS_KNOWN.replace(true) {
        match thread::role() {
            Role::Test => begin(),
            Role::PresumedTest => {
                warn_of_unrecognised_libtest();
                begin();
            }
            Role::Helper => watch(),
            Role::Unknown => ending::arm_for_program(),
        }
    }
    with_test(|test| test.scope().clone())
}

fn begin() {
    watch();
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    // `try_with` fails only if the thread is exiting.
    let _ = TEST.try_with(|test| test.replace(Some(PlainTest::begin(name))));
}

fn warn_of_unrecognised_libtest() {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        let text = format!(
            "`peer` does not recognise this version of libtest, in which `{}` has changed, so it cannot tell a plain \
             test from another thread: each thread that is named like a function counts as a test, and gets its own \
             scope; `#[peer_test]` is not affected",
            libtest::BEGIN_BACKTRACE
        );
        report::print_note("", &Note::Caveat(text));
    });
}

/// A guard that prevents the calling thread from being treated as a plain test. The guard is needed because libtest's
/// threads look the same for a `#[peer_test]` and for a plain test.
pub(super) struct NotPlain {
    was_known: bool,
}

impl NotPlain {
    pub(super) fn new() -> Self {
        Self { was_known: IS_KNOWN.replace(true) }
    }
}

impl Drop for NotPlain {
    fn drop(&mut self) {
        IS_KNOWN.set(self.was_known);
    }
}

fn with_test<T>(act: impl FnOnce(&mut PlainTest) -> T) -> Option<T> {
    TEST.try_with(|test| test.try_borrow_mut().ok()?.as_mut().map(act)).ok().flatten()
}

/// Installs the handlers that observe test failures and process exit when libtest runs the tests.
pub(super) fn watch() {
    static WATCHED: Once = Once::new();
    WATCHED.call_once(|| {
        client::run_by(std::os::unix::process::parent_id());
        ending::arm();
        failure::observe(settle);
        failure::read_when_printed(returned);
    });
    // A thread that is panicking cannot change the panic hook.
    if !std::thread::panicking() {
        panic::record_panics(PanicOutput::Capture(panicked));
    }
}

/// Called when a test fails. Reads the pending output of the test's peers, and waits briefly for exiting peers.
///
/// A test that has used a shared server only through its port has not called this crate, and so has no scope yet. This
/// function creates the scope in that case, so that the test gets a report.
fn settle() {
    if scope::has_survivors() || !scope::stale_handles().is_empty() {
        scope::scope();
    }
    scope::settle_test();
}

/// Handles a panic. Always returns false, so that the previous panic hook prints the panic and libtest captures that
/// output.
fn panicked(record: &Record) -> bool {
    let (message, location) = (record.message.clone(), Location::parse(&record.location));
    let problem = Problem::Panicked(PanicProblem {
        message,
        at: Some(SystemTime::now()),
        location,
        number: None,
        backtrace: None,
    });
    let is_test = with_test(|test| test.panicked(problem)).is_some();
    // Record the failure only for a plain test. A `#[peer_test]` reports its own verdict, and its threads can be
    // recognized because they have entered a scope.
    if is_test || !scope::has_entered() && matches!(thread::role(), Role::Test | Role::PresumedTest) {
        ending::test_failed();
    }
    // If a linked peer of a `#[peer_test]` has crashed, print the crash now, before the panic message. The test's
    // report also shows the crash, but only after the panic message and a possibly long backtrace.
    if !is_test && let Some(crash) = scope::unknown_crash() {
        report::print_captured(&crash.to_string());
    }
    false
}

fn returned(failure: &Failure) {
    with_test(|test| {
        // Count the failure only if it is printed as the test's result. The test may also log a failure that it has
        // handled.
        if thread::prints_result() {
            test.may_have_failed(outcome::returned(BodyError::of_failure(failure)));
        }
    });
}
