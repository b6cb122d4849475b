//! The console of one process. It stores the process's output, wakes waiting readers, and forwards the text to the
//! peer's owner.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use tokio::sync::Notify;

use super::last_output::Tail;
use super::line::Line;
use super::line_reader::{LineReader, Splitter};
use super::output::{Output, Source};
use super::spool::{Loss, Spool};
use crate::api::owner::{Owner, PeerEvent};

/// Number of output lines that an error includes.
const ERROR_LINES: usize = 10;

pub(super) struct Console {
    name: Arc<str>,
    owner: Arc<dyn Owner>,
    since: Instant,
    newest: Mutex<Output>,
    /// The stored output of all of the peer's processes. It is shared across restarts.
    spool: Arc<Mutex<Spool>>,
    /// Where the output of this process begins in the spool.
    start: u64,
    end: Mutex<End>,
    /// Notified when more output arrives, and when the peer is down.
    pub(super) printed: Notify,
    /// The reader for [`Peer::next_line`](crate::Peer::next_line). It remembers which lines have already been consumed.
    pub(super) taken: Arc<Mutex<LineReader>>,
}

/// The current end of a process's output.
struct End {
    position: u64,
    /// Holds the lines that are still incomplete at `position`.
    splitter: Splitter,
}

impl Console {
    pub(super) fn new(name: Arc<str>, owner: Arc<dyn Owner>, since: Instant, spool: Arc<Mutex<Spool>>) -> Self {
        let start = spool.lock().begin_process();
        let end = Mutex::new(End { position: start, splitter: Splitter::default() });
        let taken = Arc::new(Mutex::new(LineReader::at(start, Splitter::default())));
        Self { name, owner, since, newest: Mutex::default(), spool, start, end, printed: Notify::new(), taken }
    }

    pub(super) fn print(&self, source: Source, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let time = self.since.elapsed();
        // Notify the owner first, so that the test's report contains every line that the test has read.
        self.owner.event(&self.name, PeerEvent::Console(bytes));
        self.newest.lock().push(time, bytes);
        let loss = {
            let (mut end, mut spool) = (self.end.lock(), self.spool.lock());
            let loss = spool.push(source, time, bytes);
            end.position = spool.end();
            end.splitter.skip(source, time, bytes);
            loss
        };
        if let Some(loss) = loss {
            self.note(&format!("from now on, {loss}"));
        }
        self.printed.notify_waiters();
    }

    /// Returns a reader that starts at the first line of this process.
    pub(super) fn reader(&self) -> LineReader {
        LineReader::at(self.start, Splitter::default())
    }

    /// Returns a reader that starts after the last complete line printed so far.
    pub(super) fn reader_at_end(&self) -> LineReader {
        let end = self.end.lock();
        LineReader::at(end.position, end.splitter.clone())
    }

    /// Returns the spool position at which the output of this process currently ends.
    pub(super) fn end(&self) -> u64 {
        self.end.lock().position
    }

    pub(super) fn spool(&self) -> &Mutex<Spool> {
        &self.spool
    }

    /// Returns all lines of this process, including an incomplete last line.
    pub(super) fn lines(&self) -> Result<Vec<Line>, Loss> {
        LineReader::all(&self.spool, &[self.start, self.end()])
    }

    /// Returns all lines that the peer has printed, across all its restarts.
    pub(super) fn lines_of_all_processes(&self) -> Result<Vec<Line>, Loss> {
        let bounds = self.spool.lock().bounds();
        LineReader::all(&self.spool, &bounds)
    }

    /// Adds a note from the origin. Reports show the note among the peer's output lines.
    pub(super) fn note(&self, text: &str) {
        self.remark(text, PeerEvent::Note(text));
    }

    /// Like [`note`](Self::note), for a fault that the test has injected.
    pub(super) fn fault(&self, text: &str) {
        self.remark(text, PeerEvent::Fault(text));
    }

    fn remark(&self, text: &str, event: PeerEvent<'_>) {
        let lines: String = text.lines().map(|line| format!("[peer] {line}\n")).collect();
        self.newest.lock().push(self.since.elapsed(), lines.as_bytes());
        self.owner.event(&self.name, event);
    }

    pub(super) fn tail(&self) -> Tail {
        self.newest.lock().tail()
    }

    /// Whether the main thread has panicked within the last `age`, at a source location where it has not panicked
    /// before.
    ///
    /// A repeated panic is ignored, because the process has already survived a panic at that location. This can happen
    /// on a single-threaded runtime, where every task runs in the main thread.
    pub(super) fn has_new_panic_of_main(&self, age: Duration) -> bool {
        let now = self.since.elapsed();
        self.newest.lock().first_panics_of_main().values().any(|time| now.saturating_sub(*time) < age)
    }

    /// Returns the last lines of output, for inclusion in an error.
    pub(super) fn last_lines(&self) -> String {
        self.tail().lines(ERROR_LINES)
    }
}
