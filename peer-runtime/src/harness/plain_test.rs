//! Plain `#[test]` and `#[tokio::test]` functions, which libtest runs itself.
//!
//! Libtest gives each test a thread, and joins it before it prints the result. So a test gets its scope when its thread first
//! asks for one, and a thread-local ends that scope. Libtest does not tell its verdict: a panic is reported at once, where
//! libtest captures it, and `ending` decides the rest by the exit status.

pub(super) mod conclusion;
pub(super) mod ended;
mod evidence;
mod outputs;
mod running;
mod thread;

use std::cell::{Cell, RefCell};
use std::sync::Once;
use std::time::SystemTime;

use self::running::PlainTest;
use self::thread::Role;
use super::declare::BodyError;
use super::outcome::{PanicProblem, Problem};
use super::{ending, report};
use crate::diag::failure::{self, Failure};
use crate::diag::panic::{self, PanicOutput, Record};
use crate::process::client;
use crate::scope::{self, Scope};

thread_local! {
    static TEST: RefCell<Option<PlainTest>> = const { RefCell::new(None) };
    /// Whether the role of this thread is known.
    static IS_KNOWN: Cell<bool> = const { Cell::new(false) };
}

/// Returns the scope of the plain test that runs on the calling thread. The first call begins it.
pub(crate) fn scope() -> Option<Scope> {
    if !IS_KNOWN.replace(true) {
        match thread::role() {
            Role::Test(name) => {
                watch();
                // Fails if the thread is ending.
                let _ = TEST.try_with(|test| test.replace(Some(PlainTest::begin(name))));
            }
            Role::Helper => watch(),
            Role::Unknown => {}
        }
    }
    with_test(|test| test.scope().clone())
}

/// Keeps the calling thread from becoming a plain test until it is dropped. Libtest runs a `#[peer_test]` on such a thread, too.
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

/// Watches the failures of all tests that libtest runs in this process, and its exit.
pub(super) fn watch() {
    static WATCHED: Once = Once::new();
    WATCHED.call_once(|| {
        client::run_by(std::os::unix::process::parent_id());
        ending::arm();
        failure::observe(settle);
        failure::read_when_printed(returned);
    });
    // A thread that is panicking cannot change the hook.
    if !std::thread::panicking() {
        panic::record_panics(PanicOutput::Capture(panicked));
    }
}

/// A test may use a shared server by its port alone. So a failure begins the scope of a test that has none yet.
fn settle() {
    if scope::has_survivors() || !scope::stale_handles().is_empty() {
        scope::scope();
    }
    scope::settle_test();
}

/// Always returns false: the previous hook prints the panic, and libtest captures its output.
fn panicked(record: &Record) -> bool {
    let (message, location) = (record.message.clone(), Some(record.location.clone()));
    let problem = Problem::Panicked(PanicProblem { message, at: Some(SystemTime::now()), location, recorded: None });
    let is_test = with_test(|test| test.panicked(problem)).is_some();
    // The thread of a `#[peer_test]` has a scope, and that test tells its verdict itself.
    if is_test || !scope::has_entered() && matches!(thread::role(), Role::Test(_)) {
        ending::test_failed();
    }
    // The report of a `#[peer_test]` follows the message of the panic, which may have a long backtrace.
    if !is_test && let Some(crash) = scope::unknown_crash() {
        report::print_captured(&crash.to_string());
    }
    false
}

fn returned(failure: &Failure) {
    with_test(|test| {
        // The test itself may log a failure that it has handled.
        if thread::prints_result() {
            test.may_have_failed(Problem::Returned(BodyError::of_failure(failure)));
        }
    });
}
