//! The console of one process: keeps what it prints, wakes readers, and passes the text on to the owner.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::last_output::Tail;
use super::output::{LineReader, Output, Source};
use crate::api::owner::{Owner, PeerEvent};
use crate::util::mutex::Mutex;

/// The lines of output in an error.
const ERROR_LINES: usize = 10;

pub(super) struct Console {
    name: Arc<str>,
    owner: Arc<dyn Owner>,
    since: Instant,
    pub(super) output: Mutex<Output>,
    /// Notified when more output arrives, and when the peer is down.
    pub(super) printed: Notify,
    /// The lines that [`Peer::next_line`](crate::Peer::next_line) has taken.
    pub(super) taken: Arc<Mutex<LineReader>>,
}

impl Console {
    pub(super) fn new(name: Arc<str>, owner: Arc<dyn Owner>, since: Instant) -> Self {
        Self { name, owner, since, output: Mutex::default(), printed: Notify::new(), taken: Arc::default() }
    }

    pub(super) fn print(&self, source: Source, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.output.lock().push(source, self.since.elapsed(), bytes);
            self.printed.notify_waiters();
            self.owner.event(&self.name, PeerEvent::Console(bytes));
        }
    }

    /// Adds a remark of the origin, which reports show between the lines of the peer.
    pub(super) fn note(&self, text: &str) {
        let lines: String = text.lines().map(|line| format!("[peer] {line}\n")).collect();
        self.output.lock().push(Source::Note, self.since.elapsed(), lines.as_bytes());
        self.owner.event(&self.name, PeerEvent::Note(text));
    }

    pub(super) fn tail(&self) -> Tail {
        self.output.lock().tail()
    }

    /// Whether the main thread has panicked within `age`, and not at a place whose panic the process has survived before. On a
    /// runtime with one thread, each task panics in the main thread.
    pub(super) fn has_new_panic_of_main(&self, age: Duration) -> bool {
        let now = self.since.elapsed();
        self.output.lock().first_panics_of_main().values().any(|time| now.saturating_sub(*time) < age)
    }

    /// The last lines, for an error.
    pub(super) fn last_lines(&self) -> String {
        self.tail().lines(ERROR_LINES)
    }
}
