//! Plain `#[test]` and `#[tokio::test]` functions, which libtest runs itself, and the threads that tests start.
//!
//! Libtest runs each test on its own thread, and joins the thread before it prints the result. A test's scope is
//! created when one of its threads first needs a scope. A thread-local destructor ends the scope.
//!
//! Libtest does not tell this library whether a test passed. A panic or a returned error is therefore reported
//! immediately, while libtest still captures the output. All other evidence waits for the exit of the process, and is
//! kept if the run fails.
//!
//! Libtest prints a returned error through a function of the standard library, which `os::observe_tests` intercepts.
//! Where that is impossible, the peers' output goes into libtest's capture as it arrives (`report/forwarded.rs`).
//!
//! A linked peer outlives a plain test that has left a handle to it, for example in a static, and a line says so. The
//! linked peer of a `#[peer_test]` always ends with its test.

pub(super) mod ended;
mod evidence;
mod hang;
mod lineage;
mod role;
mod running;
mod thread;

use std::cell::{Cell, RefCell};
use std::fmt::Arguments;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock, Once};
use std::time::SystemTime;

pub(crate) use lineage::follow_threads;
use peer_base::diag::libraries::language::BACKTRACE_OF_ERROR;
use peer_base::diag::libraries::libtest;
use peer_base::diag::location::Location;
use peer_node::diag::failure::{self, Failure};
use peer_node::diag::panic::{self, PanicOutput, Record};
use peer_report::problem::{ErrorProblem, PanicProblem, Problem};
use peer_runtime::api::loan::Loan;
use peer_runtime::os;
use peer_runtime::process::client;
use peer_runtime::scope::{self, Scope, Threads};

use self::lineage::{Founder, Owner, Relation};
use self::role::Role;
use self::running::PlainTest;
use super::concurrent::{self, Presence};
use super::declare::{BodyError, TESTS};
use super::event::Note;
use super::{ending, outcome, report};

pub(crate) const THREADS: Threads = Threads { existing, created, loan };

/// Whether libtest's handling of a test's result can be observed in this executable.
static IS_OBSERVED: LazyLock<bool> =
    LazyLock::new(|| thread::knows_libtest() && os::observe_tests(returned_error, capture_ends));

thread_local! {
    /// Whether this thread has already been classified as running a plain test or not.
    static IS_KNOWN: Cell<bool> = const { Cell::new(false) };
    /// Set while the error of a test is formatted. It receives that error if it is a `Failure`.
    static PRINTED: RefCell<Option<Option<Problem>>> = const { RefCell::new(None) };
}

fn existing() -> Option<Scope> {
    match lineage::relation() {
        Relation::Founder(founder) => Some(founder.test.get()?.as_ref()?.scope().clone()),
        Relation::Descendant(owner, _) => inherited(&owner),
        Relation::OfStatic | Relation::Unknown => None,
    }
}

/// Returns the scope of `owner`. A thread that outlives its test belongs to the whole executable.
fn inherited(owner: &Owner) -> Option<Scope> {
    match owner {
        Owner::Scope(scope) => Some(scope),
        Owner::Founder(founder) => founder.test.get()?.as_ref().map(PlainTest::scope),
    }
    .filter(|scope| scope.has_threads())
    .cloned()
}

fn created() -> Option<Scope> {
    if let Some(scope) = existing() {
        return Some(scope);
    }
    if !IS_KNOWN.replace(true) {
        let role = thread::role();
        if role == Role::Unknown {
            ending::arm_for_program();
        } else {
            watch();
            // A test that uses only the server of another test gets its scope when it fails.
            LazyLock::force(&IS_OBSERVED);
        }
        match lineage::relation() {
            Relation::Founder(founder) => begin_own(&founder, role),
            Relation::Descendant(Owner::Founder(founder), _) => {
                begin(&founder, thread::role_of_founder(founder.name.get().and_then(Option::as_deref)));
            }
            Relation::Unknown if role.is_test() => begin_own(&*lineage::found()?, role),
            _ => {}
        }
    }
    existing()
}

fn begin_own(founder: &Founder, role: Role) {
    // The name of an exiting thread cannot be read, but such a thread has no lineage any more.
    founder.record_name();
    begin(founder, role);
}

fn begin(founder: &Founder, role: Role) {
    if role == Role::PresumedTest {
        warn_of_unrecognised_libtest();
    }
    let name = founder.name.get().cloned().flatten().filter(|_| role.is_test());
    founder.test.get_or_init(|| {
        let name = name?;
        watch();
        Some(PlainTest::begin(name, *IS_OBSERVED))
    });
}

fn loan() -> Option<Loan> {
    let (owner, threads) = match lineage::relation() {
        Relation::Descendant(owner, threads) => (owner, threads),
        Relation::Unknown => {
            warn_if_not_followed();
            return None;
        }
        _ => return None,
    };
    let scope = inherited(&owner).filter(Scope::is_test)?;
    let own = match owner {
        Owner::Founder(founder) => founder.presence.lock().as_ref().map(Presence::lifetime),
        Owner::Scope(_) => None,
    };
    let other_tests = concurrent::others(&scope, own.as_ref(), thread::may_have_libtest());
    (!other_tests.is_empty()).then_some(Loan { threads, other_tests })
}

fn warn_if_not_followed() {
    static WARNED: Once = Once::new();
    if !lineage::is_following() && !TESTS.is_empty() && std::thread::current().name() != Some("main") {
        let text = "in this build, a thread does not belong to the test that has started it, so its peers, ports and \
            directory last until the executable exits; pass the test's `peer::scope()` to it, and call `enter()` there";
        WARNED.call_once(|| report::print_note("", &Note::Caveat(text.to_owned())));
    }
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
    founder: Option<Arc<Founder>>,
}

impl NotPlain {
    pub(super) fn new() -> Self {
        let founder = if let Relation::Founder(founder) = lineage::relation() { Some(founder) } else { None };
        if let Some(founder) = &founder {
            founder.is_annotated.store(true, Ordering::SeqCst);
            founder.presence.lock().take();
        }
        Self { was_known: IS_KNOWN.replace(true), founder }
    }
}

impl Drop for NotPlain {
    fn drop(&mut self) {
        IS_KNOWN.set(self.was_known);
        self.founder.iter().for_each(|founder| founder.is_annotated.store(false, Ordering::SeqCst));
    }
}

/// Passes the running plain test of the calling thread to `act`, and whether this is the test's own thread.
fn with_test<T>(act: impl FnOnce(&PlainTest, bool) -> T) -> Option<T> {
    match lineage::relation() {
        Relation::Founder(founder) => Some(act(founder.test.get()?.as_ref()?, true)),
        Relation::Descendant(Owner::Founder(founder), _) => {
            founder.test.get()?.as_ref().filter(|test| test.scope().has_threads()).map(|test| act(test, false))
        }
        _ => None,
    }
}

/// Installs the handlers that observe test failures and process exit when libtest runs the tests.
pub(super) fn watch() {
    static WATCHED: Once = Once::new();
    WATCHED.call_once(|| {
        client::run_by(std::os::unix::process::parent_id());
        ending::arm();
        failure::observe(settle);
        failure::read_when_printed(printed_failure);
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
    with_test(|test, _| test.flush());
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
    let is_test = with_test(|test, is_own| test.failed(problem, is_own)).is_some();
    // Record the failure only for a plain test. A `#[peer_test]` reports its own verdict, and its threads can be
    // recognized by their scope.
    if is_test || scope::existing().is_none() && thread::role().is_test() {
        ending::test_failed();
    }
    // If a linked peer of a `#[peer_test]` has crashed, print the crash now, before the panic message. The test's
    // report also shows the crash, but only after the panic message and a possibly long backtrace.
    if !is_test && let Some(crash) = scope::unknown_crash() {
        report::print_captured(&crash.to_string());
    }
    false
}

/// Runs in place of the function that prints the error of a test, which is `print`.
fn returned_error(error: Arguments<'_>, print: fn(Arguments<'_>)) {
    if !matches!(lineage::relation(), Relation::Founder(_)) {
        return print(error);
    }
    // Formatting comes last, because `anyhow` may take seconds to resolve its backtrace.
    with_test(|test, _| test.scope().end_teardown());
    failure::met();
    let at = Some(SystemTime::now());
    PRINTED.set(Some(None));
    let line = error.to_string();
    // Libtest prints the backtrace after the report.
    let text = line.split_once(BACKTRACE_OF_ERROR).map_or(&*line, |(error, _)| error);
    let text = text.strip_prefix("Error: ").unwrap_or(text).trim_end().to_owned();
    let problem =
        PRINTED.take().flatten().unwrap_or(Problem::Returned(ErrorProblem { text, at, ..Default::default() }));
    if with_test(|test, is_own| test.failed(problem, is_own)).is_some() {
        ending::test_failed();
    }
    print(format_args!("{line}"));
}

/// Runs before libtest takes the capture from the calling thread: after a test, and for a moment at each spawn.
fn capture_ends() {
    with_test(|test, is_own| (is_own && !thread::is_in_test()).then(|| test.print_unreported_output()));
}

fn printed_failure(failure: &Failure) {
    let problem = || outcome::returned(BodyError::of_failure(failure));
    if PRINTED.try_with(|printed| printed.borrow().is_some()) == Ok(true) {
        return PRINTED.set(Some(Some(problem())));
    }
    // Count the failure only if it is printed as the test's result. The test may also log a failure that it has handled.
    with_test(|test, is_own| {
        (is_own && !(*IS_OBSERVED && os::observes_errors()) && thread::prints_result())
            .then(|| test.may_have_failed(problem()))
    });
}
