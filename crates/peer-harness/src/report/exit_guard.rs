//! Fails the run if a test calls `std::process::exit`. Otherwise the test would choose the exit status of the run.
//!
//! The guard names that test and prints the failures so far, but makes no further effort to recover. A test process
//! that a signal kills outright prints no report.

use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicI32, AtomicU32, Ordering};
use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use peer_runtime::os;
use peer_runtime::process::{client, host};

use super::plain;
use crate::event::{Event, EventSink};
use crate::report::notes::{caller, error_line};
use crate::{runner, running};

/// After a test has called `exit`, how long to wait for the reports to be written. The limit is needed because the
/// program that reads them may have stopped reading.
const EXIT_REPORTED: Duration = Duration::from_secs(5);

/// The exit status of a failed run. Libtest uses the same.
const FAILED: c_int = 101;

/// The id of the process to guard, or 0. In a forked child the id differs, so the guard does nothing there.
static GUARDED: AtomicU32 = AtomicU32::new(0);

/// The event sink of the run, under `peer::main!()`.
static SINK: OnceLock<EventSink> = OnceLock::new();

/// The exit status of a finished run. An abandoned thread that calls `exit` cannot change it.
static ENDED: AtomicI32 = AtomicI32::new(RUNNING);
const RUNNING: c_int = -1;

/// Guards a run until [`end`](Self::end) is called. While the run is guarded, a call of `exit` prints the results so
/// far and fails the run.
#[cfg(feature = "harness")]
#[derive(Debug)]
pub(crate) struct ExitGuard(());

#[cfg(feature = "harness")]
impl ExitGuard {
    /// Guards the run that sends its events to `sink`. Must be called only once.
    pub(crate) fn arm(sink: EventSink) -> Self {
        let _ = SINK.set(sink);
        arm();
        Self(())
    }

    /// Sets the exit status of the process. A later call of `exit` cannot change it.
    pub(crate) fn end(self, status: u8) {
        ENDED.store(status.into(), Ordering::SeqCst);
    }
}

/// Installs the exit handler. The handler fails the run if `exit` is called while tests are running. Further calls of
/// this function do nothing.
pub(crate) fn arm() {
    if GUARDED.swap(std::process::id(), Ordering::SeqCst) == 0 {
        os::at_exit_with(on_exit);
    }
}

extern "C" fn on_exit(status: c_int, _: *mut c_void) {
    if GUARDED.load(Ordering::SeqCst) != std::process::id() {
        return;
    }
    match ENDED.load(Ordering::SeqCst) {
        RUNNING => {}
        ended if ended == status => return,
        ended => end_process(ended),
    }
    let running = running::names();
    let why = format!("{} called std::process::exit and ended the run", caller(&running));
    #[cfg(feature = "harness")]
    if !running.is_empty() && crate::bundle::is_wanted() {
        // The exiting thread has already lost its thread-locals, so write the bundles on a new thread. If that thread
        // cannot be started or times out, there is no bundle.
        let (why, (written, done)) = (why.clone(), mpsc::channel::<()>());
        let write = move || {
            super::bundle::of_exit(&why);
            drop(written);
        };
        let _ = peer_base::util::threads::spawn("peer-bundle", write).map(|_| done.recv_timeout(EXIT_REPORTED));
    }
    if let Some(sink) = SINK.get() {
        let (printed, reported) = mpsc::sync_channel(1);
        sink.send(Event::ProcessExits { running, printed });
        // If the wait times out, the process exits without the reports.
        let _ = reported.recv_timeout(EXIT_REPORTED);
        end_process(FAILED);
    } else if running.is_empty() {
        // No test is running, so this is libtest's own exit.
        return;
    } else {
        plain::print(&format!("[peer] {why}"));
        if runner::is_nextest() {
            plain::print(&error_line(&why));
        }
    }
    // The parent process sees only the lowest eight bits of the exit status.
    end_process(if status & 0xff == 0 { FAILED } else { status });
}

/// Terminates the process with the status of a failed run. For use in an exit handler.
pub(crate) fn fail_process() -> ! {
    end_process(FAILED)
}

/// Terminates the process with `status` instead of the status that was passed to `exit`. Skips all remaining exit
/// handlers.
fn end_process(status: c_int) -> ! {
    host::leave_all();
    client::end_keeper();
    os::exit_now(status)
}
