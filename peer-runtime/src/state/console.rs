//! The console of one process. It writes the process's output to the peer's journal, wakes waiting
//! readers, and forwards the text to the peer's owner.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use peer_base::diag::reason::Reason;
use peer_base::util::mutex::Mutex;
use peer_node::node::extension::NOTE;
use tokio::sync::Notify;

use crate::output::excerpt::Excerpt;
use crate::output::journal::{Journal, Loss, Source};
use crate::output::last_words::LastWords;
use crate::output::line::Line;
use crate::output::line_reader::LineReader;
use crate::output::lines::Splitter;
use crate::output::tail::{self, Tail};
use crate::verdicts::announcements::Announcements;
use crate::verdicts::incident::Incident;
use crate::verdicts::owner::{Owner, PeerEvent};

/// Number of output lines that an error includes.
const ERROR_LINES: usize = 10;

pub(crate) struct Console {
    name: Arc<str>,
    owner: Arc<dyn Owner>,
    since: Instant,
    /// The stored output of all of the peer's processes. It is shared across restarts.
    journal: Arc<Mutex<Journal>>,
    /// Where the output of this process begins in the journal.
    start: u64,
    /// How many processes of the peer have begun, including this one.
    number: u64,
    end: Mutex<OutputEnd>,
    pub(crate) announcements: Mutex<Announcements>,
    has_printed_crash: AtomicBool,
    /// Notified when more output arrives, and when the peer is down.
    pub(crate) printed: Notify,
    /// The reader for [`Peer::next_line`](crate::Peer::next_line). It remembers which lines have
    /// already been consumed.
    pub(crate) taken: Arc<Mutex<LineReader>>,
}

/// The current end of a process's output.
struct OutputEnd {
    position: u64,
    /// Where the output begins that the owner has yet to receive. Readers stop there, so that the
    /// test's report and its incidents cover every line that the test has read.
    withheld: Option<u64>,
    /// Holds the lines that are still incomplete at `position`.
    splitter: Splitter,
    /// Two recent positions of entries. The older one is at least a tail's length before the end,
    /// or at the start.
    marks: [u64; 2],
    /// The number of bytes behind the newer mark.
    behind_mark: usize,
}

impl Console {
    pub(crate) fn new(
        name: Arc<str>,
        owner: Arc<dyn Owner>,
        since: Instant,
        journal: Arc<Mutex<Journal>>,
        announcements: Announcements,
    ) -> Self {
        let (start, number) = journal.lock().begin_process();
        let end = Mutex::new(OutputEnd {
            position: start,
            withheld: None,
            splitter: Splitter::default(),
            marks: [start; 2],
            behind_mark: 0,
        });
        let taken = Arc::new(Mutex::new(LineReader::at(start, Splitter::default())));
        let (announcements, has_printed_crash) =
            (Mutex::new(announcements), AtomicBool::new(false));
        Self {
            name,
            owner,
            since,
            journal,
            start,
            number,
            end,
            announcements,
            has_printed_crash,
            printed: Notify::new(),
            taken,
        }
    }

    pub(crate) fn print(&self, source: Source, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let (stored, loss) = self.write(source, bytes);
        self.owner
            .event(&self.name, PeerEvent::Console(bytes, stored));
        self.find_crashes(source, bytes);
        self.end.lock().withheld = None;
        self.note_loss(loss);
        self.printed.notify_waiters();
    }

    /// Handles the incomplete last lines. Call it when the output has ended.
    pub(crate) fn finish(&self) {
        self.owner.event(&self.name, PeerEvent::ConsoleEnd);
        [Source::Console, Source::Stderr]
            .into_iter()
            .for_each(|source| self.find_crashes(source, &[]));
    }

    fn find_crashes(&self, source: Source, bytes: &[u8]) {
        let Some(begun) = self.announcements.lock().read(source, bytes) else {
            return;
        };
        // The report counts the replies after a panic. A reading at each of many panics would slow
        // the I/O thread.
        if !begun.is_empty() && !self.has_printed_crash.swap(true, Ordering::Relaxed) {
            peer_inspect::count_replies();
        }
        begun
            .into_iter()
            .for_each(|printed| self.owner.incidents().add(Incident::Printed(printed)));
        self.owner.incidents().notify();
    }

    fn write(&self, source: Source, bytes: &[u8]) -> (Excerpt, Option<Loss>) {
        let (time, mut end, mut journal) =
            (self.since.elapsed(), self.end.lock(), self.journal.lock());
        // The entries of a process must be consecutive. The scope's transcript still gets what
        // comes later.
        if journal.processes() != self.number {
            return (Excerpt::apart(source, bytes), None);
        }
        let start = end.position;
        let (stored, loss) = Excerpt::append(&self.journal, &mut journal, source, time, bytes);
        (end.position, end.behind_mark) = (journal.end(), end.behind_mark + bytes.len());
        if end.behind_mark >= tail::KEPT {
            (end.marks, end.behind_mark) = ([end.marks[1], end.position], 0);
        }
        if source != Source::Note {
            end.splitter.skip(source, time, bytes);
            end.withheld = Some(start);
        }
        (stored, loss)
    }

    fn note_loss(&self, loss: Option<Loss>) {
        if let Some(loss) = loss {
            self.note(&format!("from now on, {loss}"));
        }
    }

    /// Returns a reader that starts at the first line of this process.
    pub(crate) fn reader(&self) -> LineReader {
        LineReader::at(self.start, Splitter::default())
    }

    /// Returns a reader that starts after the last complete line printed so far.
    pub(crate) fn reader_at_end(&self) -> LineReader {
        let end = self.end.lock();
        LineReader::at(end.position, end.splitter.clone())
    }

    /// Returns the journal position at which the output of this process currently ends.
    pub(crate) fn end(&self) -> u64 {
        let end = self.end.lock();
        end.withheld.unwrap_or(end.position)
    }

    pub(crate) fn journal(&self) -> &Mutex<Journal> {
        &self.journal
    }

    /// Returns all lines of this process, including an incomplete last line.
    pub(crate) fn lines(&self) -> Result<Vec<Line>, Loss> {
        LineReader::all(&self.journal, &[self.start, self.end()])
    }

    /// Returns all lines that the peer has printed, across all its restarts.
    pub(crate) fn lines_of_all_processes(&self) -> Result<Vec<Line>, Loss> {
        let end = self.end();
        let bounds = self.journal.lock().bounds(end);
        LineReader::all(&self.journal, &bounds)
    }

    /// Adds a note from the origin. Reports show the note among the peer's output lines.
    pub(crate) fn note(&self, text: &str) {
        self.remark(text, PeerEvent::Note(text));
    }

    /// Like [`note`](Self::note), for a fault that the test has injected.
    pub(crate) fn fault(&self, text: &str) {
        self.remark(text, PeerEvent::Fault(text));
    }

    fn remark(&self, text: &str, event: PeerEvent<'_>) {
        let lines: String = text.lines().map(|line| format!("{NOTE}{line}\n")).collect();
        self.note_loss(self.write(Source::Note, lines.as_bytes()).1);
        self.owner.event(&self.name, event);
    }

    /// The newest output, with the origin's notes.
    pub(crate) fn tail(&self) -> Tail {
        self.newest(true)
    }

    pub(crate) fn newest(&self, with_notes: bool) -> Tail {
        let (mut tail, mut range) = (
            Tail::default(),
            Some(self.end.lock()).map_or(0..0, |it| it.marks[0]..it.position),
        );
        while !range.is_empty() {
            let read = self.journal.lock().read(range.clone());
            let Ok(records) = read else {
                // Continue behind the part that is lost.
                let behind = self.journal.lock().after_loss().0;
                range.start = if behind > range.start {
                    behind
                } else {
                    range.end
                };
                continue;
            };
            for record in records.iter() {
                range.start += record.size();
                match record.source {
                    Source::Note if with_notes => tail.push_line(record.bytes),
                    Source::Note => {}
                    Source::Console | Source::Stderr => tail.push(record.bytes),
                }
            }
        }
        tail
    }

    /// Finds a one-line explanation in the output of a process that went down for `reason`.
    pub(super) fn last_words(&self, reason: &Reason) -> Option<LastWords> {
        let report = self
            .announcements
            .lock()
            .explaining(reason)
            .map(|(_, report)| report);
        report
            .map(LastWords::of_report)
            .or_else(|| LastWords::find(&self.newest(false).text(), reason))
    }

    /// Returns the last lines of output, for inclusion in an error.
    pub(crate) fn last_lines(&self) -> String {
        self.tail().lines(ERROR_LINES)
    }
}
