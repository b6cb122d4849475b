//! Reports a call of `std::process::exit` during a test.
//!
//! The report names that test and prints the failures so far, but makes no further effort to
//! recover. A test process that a signal kills outright prints no report.

use std::sync::mpsc;
use std::time::Duration;

use super::stderr;
use crate::context::runner;
use crate::event::{EventSink, RunEvent};
use crate::report::notes::{describe_exit_caller, error_line};

/// After a test has called `exit`, how long to wait for the reports to be written. The limit is
/// needed because the program that reads them may have stopped reading.
const EXIT_REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// `running` are the tests and hooks that the exit cuts short. `sink` is that of the run, under
/// `peer::main!()`.
pub(crate) fn early_exit(running: Vec<String>, sink: Option<&EventSink>) {
    let why = format!(
        "{} called std::process::exit and ended the run",
        describe_exit_caller(&running)
    );
    #[cfg(feature = "harness")]
    if !running.is_empty() && crate::bundle::is_enabled() {
        // The exiting thread has already lost its thread-locals, so write the bundles on a new
        // thread. If that thread cannot be started or times out, there is no bundle.
        let (why, (written, done)) = (why.clone(), mpsc::channel::<()>());
        let write = move || {
            super::bundle::write_for_early_exit(&why);
            drop(written);
        };
        let _ = peer_base::util::threads::spawn("peer-bundle", write)
            .map(|_| done.recv_timeout(EXIT_REPORT_TIMEOUT));
    }
    if let Some(sink) = sink {
        let (printed, reported) = mpsc::sync_channel(1);
        sink.send(RunEvent::ProcessExits { running, printed });
        // If the wait times out, the process exits without the reports.
        let _ = reported.recv_timeout(EXIT_REPORT_TIMEOUT);
    } else {
        stderr::print(&format!("[peer] {why}"));
        if runner::is_nextest() {
            stderr::print(&error_line(&why));
        }
    }
}
