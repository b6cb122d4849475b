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

/// Reports that an exit cuts the `running` tests and hooks short. Under `peer::main!()`, `sink`
/// leads to the reporter thread, which then prints the failures so far. The caller is the exit
/// handler, so this function returns, and does not itself exit.
pub(crate) fn early_exit(running: Vec<String>, sink: Option<&EventSink>) {
    let reason = format!(
        "{} called std::process::exit and ended the run",
        describe_exit_caller(&running)
    );
    #[cfg(feature = "harness")]
    if !running.is_empty() && crate::bundle::is_enabled() {
        write_bundles(reason.clone());
    }

    if let Some(sink) = sink {
        let (printed_sender, printed_receiver) = mpsc::sync_channel(1);
        sink.send(RunEvent::ProcessExits {
            running,
            printed: printed_sender,
        });
        // If the wait times out, the process exits without the reports.
        let _ = printed_receiver.recv_timeout(EXIT_REPORT_TIMEOUT);
    } else {
        stderr::print(&format!("[peer] {reason}"));
        if runner::is_nextest() {
            // Repeat the reason as an `Error:` line, because nextest takes such a line as the
            // reason for the test's failure.
            stderr::print(&error_line(&reason));
        }
    }
}

/// Writes a bundle, which is a directory of evidence, for each running attempt. It uses a new
/// thread, because the exiting thread has already lost its thread-locals. If the new thread cannot
/// be started or times out, there is no bundle.
#[cfg(feature = "harness")]
fn write_bundles(reason: String) {
    let (done_sender, done_receiver) = mpsc::channel::<()>();
    let spawned = peer_base::util::threads::spawn("peer-bundle", move || {
        super::bundle::write_for_early_exit(&reason);
        drop(done_sender);
    });
    if spawned.is_ok() {
        // Nothing is sent: the wait ends when the thread drops its sender.
        let _ = done_receiver.recv_timeout(EXIT_REPORT_TIMEOUT);
    }
}
