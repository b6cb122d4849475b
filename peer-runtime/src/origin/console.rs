//! The console of one process: keeps what it prints, wakes readers, and passes the text on to the owner.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::last_output::Tail;
use super::line::Line;
use super::line_reader::{LineReader, Splitter};
use super::output::{Output, Source};
use super::spool::{Loss, Spool};
use crate::api::owner::{Owner, PeerEvent};
use crate::util::mutex::Mutex;

/// The lines of output in an error.
const ERROR_LINES: usize = 10;

pub(super) struct Console {
    name: Arc<str>,
    owner: Arc<dyn Owner>,
    since: Instant,
    newest: Mutex<Output>,
    /// The output of all processes of the peer.
    spool: Arc<Mutex<Spool>>,
    /// Where the output of this process begins in the spool.
    start: u64,
    end: Mutex<End>,
    /// Notified when more output arrives, and when the peer is down.
    pub(super) printed: Notify,
    /// The lines that [`Peer::next_line`](crate::Peer::next_line) has taken.
    pub(super) taken: Arc<Mutex<LineReader>>,
}

/// Where the output of a process ends for now.
struct End {
    position: u64,
    /// The lines that are incomplete there.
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
        // First, so that the report of a test has every line that the test has read.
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

    /// A reader at the first line.
    pub(super) fn reader(&self) -> LineReader {
        LineReader::at(self.start, Splitter::default())
    }

    /// A reader behind the complete lines so far.
    pub(super) fn reader_at_end(&self) -> LineReader {
        let end = self.end.lock();
        LineReader::at(end.position, end.splitter.clone())
    }

    /// The position in the spool at which the output ends for now.
    pub(super) fn end(&self) -> u64 {
        self.end.lock().position
    }

    pub(super) fn spool(&self) -> &Mutex<Spool> {
        &self.spool
    }

    /// All lines of this process, an incomplete last one included.
    pub(super) fn lines(&self) -> Result<Vec<Line>, Loss> {
        LineReader::all(&self.spool, &[self.start, self.end()])
    }

    /// All lines of all processes of the peer.
    pub(super) fn lines_of_all_processes(&self) -> Result<Vec<Line>, Loss> {
        let bounds = self.spool.lock().bounds();
        LineReader::all(&self.spool, &bounds)
    }

    /// Adds a remark of the origin, which reports show between the lines of the peer.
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

    /// Whether the main thread has panicked within `age`, and not at a place whose panic the process has survived before. On a
    /// runtime with one thread, each task panics in the main thread.
    pub(super) fn has_new_panic_of_main(&self, age: Duration) -> bool {
        let now = self.since.elapsed();
        self.newest.lock().first_panics_of_main().values().any(|time| now.saturating_sub(*time) < age)
    }

    /// The last lines, for an error.
    pub(super) fn last_lines(&self) -> String {
        self.tail().lines(ERROR_LINES)
    }
}
