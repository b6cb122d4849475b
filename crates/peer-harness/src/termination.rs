//! Handles the termination of the process under stock libtest: lets the running tests write their
//! reports before the process ends.
//!
//! If a test installs its own handler, that handler takes precedence.

use std::io;
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};

use peer_base::util::setting;
use peer_base::util::timeouts::INTERRUPT_GRACE;
use peer_runtime::facade::os::interrupt::{self, Interrupt};

use crate::context::runner;
use crate::report;
use crate::run::CancelToken;

static PENDING: PendingWork = PendingWork {
    unreported_tests: Mutex::new(0),
    test_reported: Condvar::new(),
    callbacks: Mutex::new(Vec::new()),
};

/// What must happen between an interrupt and the end of the process.
struct PendingWork {
    /// How many tests have started and are not reported yet.
    unreported_tests: Mutex<usize>,
    /// Notified when `unreported_tests` decreases.
    test_reported: Condvar,
    /// The functions that run after the reports, just before the interrupt ends the process.
    callbacks: Mutex<Vec<fn()>>,
}

/// Makes `callback` run if an interrupt ends this process.
pub(crate) fn on_termination(callback: fn()) {
    // This installs the interrupt handlers.
    LazyLock::force(&CANCEL);
    lock(&PENDING.callbacks).push(callback);
}

/// The token that an interrupt cancels. Its first use installs the interrupt handlers.
pub(crate) static CANCEL: LazyLock<CancelToken> = LazyLock::new(|| {
    if !cfg!(feature = "harness") {
        return CancelToken::default();
    }

    if let Err(error) = defer_interrupts() {
        report::print_problems(&[format!(
            "cannot watch signals: {error}; SIGTERM will leave no report"
        )]);
    }
    CancelToken::default()
});

fn defer_interrupts() -> io::Result<()> {
    // Under nextest, also handle Ctrl-C: a cancelled CI job sends it, and nextest forwards it.
    // Without nextest, Ctrl-C terminates libtest at once, unless a campaign has to write its
    // summary.
    let handles_ctrl_c = runner::is_nextest() || setting::is_on("PEER_CAMPAIGN");
    let interrupts: &[_] = if handles_ctrl_c {
        &[Interrupt::Termination, Interrupt::CtrlC]
    } else {
        &[Interrupt::Termination]
    };
    interrupt::defer(interrupts, finish_running_tests)
}

/// Calls `test`, which runs and reports one test. If an interrupt has arrived, this function then
/// blocks forever, to keep libtest from starting the next test.
pub(crate) fn defer_during<T>(test: impl FnOnce(&CancelToken) -> T) -> T {
    *lock(&PENDING.unreported_tests) += 1;
    let result = test(&CANCEL);
    *lock(&PENDING.unreported_tests) -= 1;
    PENDING.test_reported.notify_all();

    while CANCEL.is_interrupted() {
        std::thread::park();
    }
    result
}

/// Interrupts and reports the running tests. Runs between an interrupt, or the time-out of a plain
/// test, and the end of the process.
pub(crate) fn finish_running_tests() {
    CANCEL.interrupt();
    wait_for_reports();
    let callbacks = lock(&PENDING.callbacks).clone();
    for callback in callbacks {
        callback();
    }
}

/// Waits until all running tests are reported, but no longer than [`INTERRUPT_GRACE`].
fn wait_for_reports() {
    let count = lock(&PENDING.unreported_tests);
    let _guard = PENDING
        .test_reported
        .wait_timeout_while(count, INTERRUPT_GRACE, |count| *count > 0);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
