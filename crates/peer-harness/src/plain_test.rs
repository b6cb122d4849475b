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

pub(super) mod ended;
mod evidence;
mod hang;
mod lineage;
mod running;
mod thread;

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Once};
use std::time::SystemTime;

use peer_base::diag::location::Location;
use peer_node::diag::failure::{self, Failure};
use peer_node::diag::panic::{self, PanicOutput, Record};
use peer_report::problem::{PanicProblem, Problem};
use peer_runtime::process::client;
use peer_runtime::scope::{self, Scope, Threads};
use peer_runtime::state::loan::Loan;

use super::declare::{BodyError, TESTS};
use super::event::Note;
use super::run::shared::uses;
use super::{ending, outcome, report};
use crate::context::concurrent::{self, Presence};
use crate::context::runner;
use crate::context::selection::TestFilter;

pub(crate) use lineage::follow_threads;

use self::lineage::{Founder, Owner, Relation};
use self::running::PlainTest;

pub(crate) const THREADS: Threads = Threads {
    existing,
    created,
    loan,
    flush,
};

thread_local! {
    /// Whether this thread has already been classified as running a plain test or not.
    static IS_KNOWN: Cell<bool> = const { Cell::new(false) };
}

fn existing() -> Option<Scope> {
    match lineage::relation() {
        Relation::Founder(founder) => Some(
            founder
                .test
                .get()?
                .as_ref()
                .inspect(|test| test.goes_on())?
                .scope()
                .clone(),
        ),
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
    let own = existing().or_else(|| (!IS_KNOWN.replace(true)).then(begin)?);
    let is_inside = |test: &Scope| {
        own.as_ref()
            .is_none_or(|own| test.outer().iter().any(|group| group.id() == own.id()))
    };
    only_test().filter(is_inside).or(own)
}

/// Returns the running test, if this process runs no other. Every thread works for that test.
fn only_test() -> Option<Scope> {
    // A campaign runs several rounds of its test at once.
    let running = TestFilter::own()
        .is_one_test()
        .then(|| [concurrent::scopes(), ending::plain_tests()].concat())?;
    <[Scope; 1]>::try_from(running)
        .ok()
        .map(|[test]| test)
        .filter(Scope::has_threads)
}

/// Begins the plain test of the calling thread, if there is one.
fn begin() -> Option<Scope> {
    // The name of an exiting thread cannot be read, but such a thread has no lineage any more.
    let founder = match lineage::relation() {
        Relation::Founder(founder) => Some(founder).inspect(|own| own.record_name()),
        Relation::Descendant(Owner::Founder(founder), _) => Some(founder),
        Relation::Unknown if thread::runs_test() => {
            lineage::found().inspect(|own| own.record_name())
        }
        _ => None,
    };
    if let Some(founder) = founder {
        let name = founder
            .name
            .get()
            .cloned()
            .flatten()
            .filter(|name| thread::is_test(name));
        founder.test.get_or_init(|| {
            name.inspect(|_| watch())
                .map(|name| PlainTest::begin(name, founder.since))
        });
    }
    let scope = existing();
    if scope.is_none() && std::thread::current().name() != Some("main") && runner::has_libtest() {
        watch();
    }
    ending::arm_for_program();
    scope
}

fn loan() -> Option<Loan> {
    if only_test().is_some() {
        return None;
    }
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
    let other_tests = concurrent::others(&scope, own.as_ref(), runner::has_libtest());
    (!other_tests.is_empty()).then_some(Loan {
        threads,
        other_tests,
    })
}

fn warn_if_not_followed() {
    static WARNED: Once = Once::new();
    if !lineage::is_following()
        && !TESTS.is_empty()
        && std::thread::current().name() != Some("main")
    {
        let text = "in this build, a thread does not belong to the test that has started it, so \
                    its peers, ports and directory last until the executable exits; pass the \
                    test's `peer::scope()` to it, and call `enter()` there";
        WARNED.call_once(|| report::print_note("", &Note::Caveat(text.to_owned())));
    }
}

/// A guard that prevents the calling thread from being treated as a plain test. The guard is needed
/// because libtest's threads look the same for a `#[peer_test]` and for a plain test.
pub(super) struct NotPlain {
    was_known: bool,
    founder: Option<Arc<Founder>>,
}

impl NotPlain {
    pub(super) fn new() -> Self {
        let founder = if let Relation::Founder(founder) = lineage::relation() {
            Some(founder)
        } else {
            None
        };
        if let Some(founder) = &founder {
            founder.is_annotated.store(true, Ordering::SeqCst);
            founder.presence.lock().take();
        }
        Self {
            was_known: IS_KNOWN.replace(true),
            founder,
        }
    }
}

impl Drop for NotPlain {
    fn drop(&mut self) {
        IS_KNOWN.set(self.was_known);
        self.founder
            .iter()
            .for_each(|founder| founder.is_annotated.store(false, Ordering::SeqCst));
    }
}

/// Passes the running plain test of the calling thread to `act`, and whether this is the test's own
/// thread.
fn with_test<T>(act: impl FnOnce(&PlainTest, bool) -> T) -> Option<T> {
    match lineage::relation() {
        Relation::Founder(founder) => Some(act(founder.test.get()?.as_ref()?, true)),
        Relation::Descendant(Owner::Founder(founder), _) => founder
            .test
            .get()?
            .as_ref()
            .filter(|test| test.scope().has_threads())
            .map(|test| act(test, false)),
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
        panic::after_printing(report::print_postponed);
        failure::read_when_printed(printed_failure);
    });
    // A thread that is panicking cannot change the panic hook.
    if !std::thread::panicking() {
        panic::record_panics(PanicOutput::Capture(panicked));
    }
}

/// Called when a test fails. Reads the pending output of the test's peers, and waits briefly for
/// exiting peers.
///
/// A test that has used a shared server only through its port has not called this crate, and so has
/// no scope yet. This function creates the scope in that case, so that the test gets a report.
fn settle() {
    if scope::has_survivors() || !scope::stale_handles().is_empty() {
        scope::scope();
    }
    uses::settle_test();
    flush();
}

fn flush() {
    with_test(|test, _| test.flush());
}

/// Handles a panic. Always returns false, so that the previous panic hook prints the panic and
/// libtest captures that output.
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
    // Record the failure only for a plain test. A `#[peer_test]` reports its own verdict, and its
    // threads can be recognized by their scope.
    if is_test || scope::existing().is_none() && thread::runs_test() {
        ending::test_failed();
    }
    // If a linked peer of a `#[peer_test]` has crashed, print the crash now, before the panic
    // message. The test's report also shows the crash, but only after the panic message and a
    // possibly long backtrace.
    if !is_test && let Some(crash) = scope::unknown_crash() {
        report::print_captured(&crash.to_string());
    }
    false
}

/// Returns the report that follows the failure, if it is due now.
fn printed_failure(failure: &Failure) -> Option<String> {
    // Count the failure only if it is printed as the test's result. The test may also log a failure
    // that it has handled.
    let problem = || outcome::returned(BodyError::of_failure(failure));
    with_test(|test, is_own| {
        (is_own && thread::prints_result()).then(|| test.may_have_failed(problem()))?
    })?
}
