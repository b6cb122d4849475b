//! Prints the live output of plain tests on a dedicated thread, because the I/O thread must not
//! block on standard error.

use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use peer_base::util::threads;

use super::{stderr, uncaptured};
use crate::event::{EventSink, RunEvent, event_channel};
use crate::report::notes;

/// How long a report waits for earlier lines to be printed. The limit is needed because the test
/// may hold the lock on standard error.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static SINK: OnceLock<EventSink> = OnceLock::new();

/// Returns the sink for output lines and notes. The first call starts the printing thread.
pub(crate) fn sink() -> &'static EventSink {
    SINK.get_or_init(|| {
        let (sink, events) = event_channel();
        // If the thread cannot be started, the lines are dropped. Failure reports still show their
        // causes.
        let _ = threads::spawn("peer-output", move || {
            while let Ok(event) = events.recv_timeout(Duration::MAX) {
                if let Some(event) = event {
                    print(event);
                }
            }
        });
        sink
    })
}

fn print(event: RunEvent) {
    match event {
        RunEvent::Output(output) => stderr::print(&notes::render_live_output(&output)),
        RunEvent::OutputDropped { lines } => {
            stderr::print(&format!("[peer] {}", notes::describe_dropped_lines(lines)))
        }
        RunEvent::Noted { name, note } => uncaptured::print_note(&name, &note),
        // `flush` sends this event as a marker, and waits until `printed` is dropped.
        RunEvent::ProcessExits { printed, .. } => drop(printed),
        _ => {}
    }
}

/// Waits until all lines that were sent so far have been printed.
pub(crate) fn flush() {
    let Some(sink) = SINK.get() else { return };

    // The process need not be exiting. The event is only a marker behind the queued lines.
    let (printed_sender, printed_receiver) = mpsc::sync_channel(1);
    sink.send(RunEvent::ProcessExits {
        running: Vec::new(),
        printed: printed_sender,
    });
    // If the wait times out, the lines are printed later.
    let _ = printed_receiver.recv_timeout(FLUSH_TIMEOUT);
}
