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
use crate::run::Cancel;

/// How many tests have started and are not reported yet.
static UNREPORTED: Mutex<usize> = Mutex::new(0);
static REPORTED: Condvar = Condvar::new();

/// The functions that run after the reports, just before the signal ends the process.
static LAST_STEPS: Mutex<Vec<fn()>> = Mutex::new(Vec::new());

/// Makes `step` run if a signal terminates this process.
pub(crate) fn before_death(step: fn()) {
    LazyLock::force(&CANCEL);
    LAST_STEPS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .push(step);
}

pub(crate) static CANCEL: LazyLock<Cancel> = LazyLock::new(|| {
    if !cfg!(feature = "harness") {
        return Cancel::default();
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
        threads::spawn("peer-signals", move || terminate(reader))
            .map(|_| os::defer_signals(signals, writer))
    });
    if let Err(error) = watched {
        report::problems(&[format!(
            "cannot watch signals: {error}; SIGTERM will leave no report"
        )]);
    }
    Cancel::default()
});

/// Calls `test`, which runs and reports one test. If a termination signal has arrived, this
/// function then blocks forever, to keep libtest from starting the next test.
pub(crate) fn guarded<T>(test: impl FnOnce(&Cancel) -> T) -> T {
    let count = || UNREPORTED.lock().unwrap_or_else(PoisonError::into_inner);
    *count() += 1;
    let result = test(&CANCEL);
    *count() -= 1;
    REPORTED.notify_all();
    while CANCEL.is_interrupted() {
        std::thread::park();
    }
    result
}

fn terminate(mut signals: UnixStream) {
    let mut signal = [0];
    if signals.read_exact(&mut signal).is_ok() {
        CANCEL.interrupt();
        let count = UNREPORTED.lock().unwrap_or_else(PoisonError::into_inner);
        drop(REPORTED.wait_timeout_while(count, INTERRUPT_GRACE, |count| *count > 0));
        let steps = LAST_STEPS
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        steps.into_iter().for_each(|step| step());
        os::die_of(signal[0].into());
        os::exit_now(128 + i32::from(signal[0]));
    }
}
