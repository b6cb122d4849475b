//! Prints for the plain tests on a thread of its own, since the I/O thread must not wait for standard error.

use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use super::render::notes;
use super::{plain, uncaptured};
use crate::harness::event::{Event, EventSink, events};
use crate::util::threads;

/// How long a report waits until the lines before it are printed. The test may hold the lock of standard error.
const FLUSHED: Duration = Duration::from_secs(2);

static SINK: OnceLock<EventSink> = OnceLock::new();

/// Takes lines of output and notes.
pub(crate) fn sink() -> &'static EventSink {
    SINK.get_or_init(|| {
        let (sink, events) = events();
        // Without a thread, the lines are dropped. Reports still have their causes.
        let _ = threads::spawn("peer-output", move || {
            while let Ok(event) = events.next(Duration::MAX) {
                event.into_iter().for_each(print);
            }
        });
        sink
    })
}

fn print(event: Event) {
    match event {
        Event::Output { label, line, .. } => plain::print(&notes::live(label.as_deref(), &line)),
        Event::OutputDropped { lines } => plain::print(&format!("[peer] {}", notes::dropped(lines))),
        Event::Noted { name, note } => uncaptured::print_note(&name, &note),
        // Dropping the event answers a flush.
        _ => {}
    }
}

/// Waits until the lines so far are printed.
pub(crate) fn flush() {
    let Some(sink) = SINK.get() else { return };
    let (printed, answer) = mpsc::sync_channel(1);
    sink.send(Event::ProcessExits { running: Vec::new(), printed });
    // After a time-out, the lines come later.
    let _ = answer.recv_timeout(FLUSHED);
}
