//! Handles SIGTERM under stock libtest: lets the running tests write their reports, and then
//! terminates the process with that signal.
//!
//! If a test installs its own handler, that handler takes precedence.

use std::io::Read;
use std::os::unix::net::UnixStream;
use std::sync::{Condvar, LazyLock, Mutex, PoisonError};

use peer_base::util::timeouts::INTERRUPT_GRACE;
use peer_base::util::{setting, threads};
use peer_runtime::os;
use rustix::process::Signal;

use crate::context::runner;
use crate::report;
use crate::run::CancelToken;

/// How many tests have started and are not reported yet.
static UNREPORTED_TESTS: Mutex<usize> = Mutex::new(0);
static TEST_REPORTED: Condvar = Condvar::new();

/// The functions that run after the reports, just before the signal ends the process.
static TERMINATION_CALLBACKS: Mutex<Vec<fn()>> = Mutex::new(Vec::new());

/// Makes `step` run if a signal terminates this process.
pub(crate) fn on_termination(step: fn()) {
    LazyLock::force(&CANCEL);
    TERMINATION_CALLBACKS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .push(step);
}

pub(crate) static CANCEL: LazyLock<CancelToken> = LazyLock::new(|| {
    if !cfg!(feature = "harness") {
        return CancelToken::default();
    }
    // Under nextest, also handle SIGINT: a cancelled CI job sends it, and nextest forwards it.
    // Without nextest, Ctrl-C terminates libtest at once, unless a campaign has to write its
    // summary.
    let waits = runner::is_nextest() || setting::is_on("PEER_CAMPAIGN");
    let signals: &[_] = if waits {
        &[Signal::TERM, Signal::INT]
    } else {
        &[Signal::TERM]
    };
    let watched = UnixStream::pair().and_then(|(reader, writer)| {
        threads::spawn("peer-signals", move || wait_for_signal_and_exit(reader))
            .map(|_| os::defer_signals(signals, writer))
    });
    if let Err(error) = watched {
        report::print_problems(&[format!(
            "cannot watch signals: {error}; SIGTERM will leave no report"
        )]);
    }
    CancelToken::default()
});

/// Calls `test`, which runs and reports one test. If a termination signal has arrived, this
/// function then blocks forever, to keep libtest from starting the next test.
pub(crate) fn defer_during<T>(test: impl FnOnce(&CancelToken) -> T) -> T {
    let count = || {
        UNREPORTED_TESTS
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    };
    *count() += 1;
    let result = test(&CANCEL);
    *count() -= 1;
    TEST_REPORTED.notify_all();
    while CANCEL.is_interrupted() {
        std::thread::park();
    }
    result
}

fn wait_for_signal_and_exit(mut signals: UnixStream) {
    let mut signal = [0];
    if signals.read_exact(&mut signal).is_ok() {
        CANCEL.interrupt();
        let count = UNREPORTED_TESTS
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        drop(TEST_REPORTED.wait_timeout_while(count, INTERRUPT_GRACE, |count| *count > 0));
        let steps = TERMINATION_CALLBACKS
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        steps.into_iter().for_each(|step| step());
        os::die_of_signal(signal[0].into());
        os::exit_now(128 + i32::from(signal[0]));
    }
}
