//! Handles SIGTERM under stock libtest: lets the running tests write their reports, and then
//! terminates the process with that signal.
//!
//! If a test installs its own handler, that handler takes precedence.

use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};

use peer_base::util::timeouts::INTERRUPT_GRACE;
use peer_base::util::{setting, threads};
use peer_runtime::os;
use rustix::process::Signal;

use crate::context::runner;
use crate::report;
use crate::run::CancelToken;

/// A shell reports the death by a signal as this number plus that of the signal.
const SIGNAL_STATUS_BASE: i32 = 128;

/// How many tests have started and are not reported yet.
static UNREPORTED_TESTS: Mutex<usize> = Mutex::new(0);
static TEST_REPORTED: Condvar = Condvar::new();

/// The functions that run after the reports, just before the signal ends the process.
static TERMINATION_CALLBACKS: Mutex<Vec<fn()>> = Mutex::new(Vec::new());

/// Makes `callback` run if a signal terminates this process.
pub(crate) fn on_termination(callback: fn()) {
    // This installs the signal handlers.
    LazyLock::force(&CANCEL);
    lock(&TERMINATION_CALLBACKS).push(callback);
}

/// The token that a termination signal interrupts. Its first use installs the signal handlers.
pub(crate) static CANCEL: LazyLock<CancelToken> = LazyLock::new(|| {
    if !cfg!(feature = "harness") {
        return CancelToken::default();
    }

    if let Err(error) = watch_signals() {
        report::print_problems(&[format!(
            "cannot watch signals: {error}; SIGTERM will leave no report"
        )]);
    }
    CancelToken::default()
});

/// Starts a thread, to which the signal handlers pass the signal's number through a socket.
fn watch_signals() -> io::Result<()> {
    // Under nextest, also handle SIGINT: a cancelled CI job sends it, and nextest forwards it.
    // Without nextest, Ctrl-C terminates libtest at once, unless a campaign has to write its
    // summary.
    let handles_sigint = runner::is_nextest() || setting::is_on("PEER_CAMPAIGN");
    let signals: &[_] = if handles_sigint {
        &[Signal::TERM, Signal::INT]
    } else {
        &[Signal::TERM]
    };

    let (reader, writer) = UnixStream::pair()?;
    threads::spawn("peer-signals", move || wait_for_signal_and_exit(reader))?;
    os::defer_signals(signals, writer);
    Ok(())
}

/// Calls `test`, which runs and reports one test. If a termination signal has arrived, this
/// function then blocks forever, to keep libtest from starting the next test.
pub(crate) fn defer_during<T>(test: impl FnOnce(&CancelToken) -> T) -> T {
    *lock(&UNREPORTED_TESTS) += 1;
    let result = test(&CANCEL);
    *lock(&UNREPORTED_TESTS) -= 1;
    TEST_REPORTED.notify_all();

    while CANCEL.is_interrupted() {
        std::thread::park();
    }
    result
}

fn wait_for_signal_and_exit(mut signals: UnixStream) {
    let mut byte = [0];
    if signals.read_exact(&mut byte).is_err() {
        return;
    }
    let signal = i32::from(byte[0]);

    CANCEL.interrupt();
    wait_for_reports();
    let callbacks = lock(&TERMINATION_CALLBACKS).clone();
    for callback in callbacks {
        callback();
    }

    os::die_of_signal(signal);
    // The signal does not kill a process that blocks it, or that is pid 1 of a container.
    os::exit_now(SIGNAL_STATUS_BASE + signal);
}

/// Waits until all running tests are reported, but no longer than [`INTERRUPT_GRACE`].
fn wait_for_reports() {
    let count = lock(&UNREPORTED_TESTS);
    let _guard = TEST_REPORTED.wait_timeout_while(count, INTERRUPT_GRACE, |count| *count > 0);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
