//! The console of one process. It writes the process's output to the peer's journal, wakes waiting
//! readers, and forwards the text to the peer's owner.
//!
//! The *journal* stores the output of all processes of the peer, up to a limit beyond which output
//! is lost. The *tail* is the newest output, which errors and reports show. A *note* is a line that
//! the origin adds among the output.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use peer_base::diag::reason::Reason;
use peer_base::util::mutex::Mutex;
use peer_node::node::extension::CONSOLE_PREFIX;
use tokio::sync::Notify;

use crate::output::excerpt::JournalExcerpt;
use crate::output::exit_explanation::ExitMessage;
use crate::output::journal::{Journal, OutputLoss, OutputSource};
use crate::output::line::Line;
use crate::output::line_reader::LineReader;
use crate::output::line_splitter::LineSplitter;
use crate::output::tail::{self, OutputTail};
use crate::verdicts::announcements::CrashAnnouncements;
use crate::verdicts::incident::Incident;
use crate::verdicts::owner::{PeerEvent, PeerOwner};

/// Number of output lines that an error includes.
const ERROR_LINES: usize = 10;

pub(crate) struct ProcessConsole {
    name: Arc<str>,
    owner: Arc<dyn PeerOwner>,
    spawned_at: Instant,
    /// The stored output of all of the peer's processes. It is shared across restarts.
    journal: Arc<Mutex<Journal>>,
    /// Where the output of this process begins in the journal.
    start: u64,
    /// How many processes of the peer have begun, including this one.
    process_number: u64,
    end: Mutex<OutputEnd>,
    /// What the output says about a crash of this process.
    pub(crate) announcements: Mutex<CrashAnnouncements>,
    has_printed_crash: AtomicBool,
    /// Notified when more output arrives, and when the peer is down.
    pub(crate) output_arrived: Notify,
    /// The reader for [`Peer::next_line`](crate::Peer::next_line). It remembers which lines have
    /// already been consumed.
    pub(crate) next_line_reader: Arc<Mutex<LineReader>>,
}

/// The current end of a process's output.
struct OutputEnd {
    position: u64,
    /// Where the output begins that the owner has yet to receive. Readers stop there, so that the
    /// test's report and its incidents cover every line that the test has read.
    undelivered_from: Option<u64>,
    /// Holds the lines that are still incomplete at `position`.
    splitter: LineSplitter,
    /// The position of an entry from which a read gets the whole tail of the output. It is at least
    /// a tail's length before the end, or at the start.
    tail_start: u64,
    /// The position that becomes `tail_start` once a tail's length of output follows it.
    next_tail_start: u64,
    bytes_since_next_tail_start: usize,
}

/// Whether the tail of the output has the origin's notes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OriginNotes {
    Include,
    Omit,
}

impl OutputEnd {
    /// Moves the end to `position`, after `length` bytes of output were appended.
    fn advance(&mut self, position: u64, length: usize) {
        self.position = position;
        self.bytes_since_next_tail_start += length;

        if self.bytes_since_next_tail_start >= tail::DEFAULT_TAIL_BYTES {
            self.tail_start = self.next_tail_start;
            self.next_tail_start = position;
            self.bytes_since_next_tail_start = 0;
        }
    }
}

impl ProcessConsole {
    pub(crate) fn new(
        name: Arc<str>,
        owner: Arc<dyn PeerOwner>,
        spawned_at: Instant,
        journal: Arc<Mutex<Journal>>,
        announcements: CrashAnnouncements,
    ) -> Self {
        let mut locked_journal = journal.lock();
        let start = locked_journal.begin_process();
        let process_number = locked_journal.process_count();
        drop(locked_journal);

        let end = OutputEnd {
            position: start,
            undelivered_from: None,
            splitter: LineSplitter::default(),
            tail_start: start,
            next_tail_start: start,
            bytes_since_next_tail_start: 0,
        };
        let next_line_reader = LineReader::starting_at(start, LineSplitter::default());

        Self {
            name,
            owner,
            spawned_at,
            journal,
            start,
            process_number,
            end: Mutex::new(end),
            announcements: Mutex::new(announcements),
            has_printed_crash: AtomicBool::new(false),
            output_arrived: Notify::new(),
            next_line_reader: Arc::new(Mutex::new(next_line_reader)),
        }
    }

    /// Stores output of the process, passes it to the owner, and scans it for crashes. Only then
    /// can readers see it.
    pub(crate) fn print(&self, source: OutputSource, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }

        let (stored, loss) = self.write(source, bytes);
        self.owner
            .on_event(&self.name, PeerEvent::Console(bytes, stored));
        self.scan_for_crashes(source, bytes);

        self.end.lock().undelivered_from = None;
        self.note_loss(loss);
        self.output_arrived.notify_waiters();
    }

    /// Handles the incomplete last lines. Call it when the output has ended.
    pub(crate) fn finish(&self) {
        self.owner.on_event(&self.name, PeerEvent::ConsoleEnd);
        let end_of_stream = &[];
        self.scan_for_crashes(OutputSource::Console, end_of_stream);
        self.scan_for_crashes(OutputSource::Stderr, end_of_stream);
    }

    /// Makes incidents of the crash reports in `bytes`. Empty `bytes` mean the end of the stream.
    fn scan_for_crashes(&self, source: OutputSource, bytes: &[u8]) {
        let Some(new_reports) = self.announcements.lock().scan_output(source, bytes) else {
            return;
        };

        // The report of a failed test counts the replies that were sent after a panic. Take the
        // count only at the first crash report, because counting at each of many would slow the
        // I/O thread.
        if !new_reports.is_empty() {
            let is_first_crash = !self.has_printed_crash.swap(true, Ordering::Relaxed);
            if is_first_crash {
                peer_inspect::count_replies();
            }
        }

        let incidents = self.owner.incidents();
        for printed in new_reports {
            incidents.add(Incident::Printed(printed));
        }
        // An earlier report may have changed, too.
        incidents.notify();
    }

    /// Appends `bytes` to the journal. Returns the stored entry, and the loss of output that begins
    /// with this write, if any.
    fn write(&self, source: OutputSource, bytes: &[u8]) -> (JournalExcerpt, Option<OutputLoss>) {
        let time = self.spawned_at.elapsed();
        let mut end = self.end.lock();
        let mut journal = self.journal.lock();

        // The entries of a process must be consecutive, so nothing is stored once the next process
        // has begun. The scope's transcript still gets these bytes.
        if journal.process_count() != self.process_number {
            return (JournalExcerpt::without_journal(source, bytes), None);
        }

        let start = end.position;
        let (stored, loss) =
            JournalExcerpt::append(&self.journal, &mut journal, source, time, bytes);
        end.advance(journal.end_position(), bytes.len());
        // Line readers skip notes. For other output, track the incomplete line, and hide the new
        // bytes from readers until `print` has delivered them.
        if source != OutputSource::Note {
            end.splitter.skip(source, time, bytes);
            end.undelivered_from = Some(start);
        }

        (stored, loss)
    }

    fn note_loss(&self, loss: Option<OutputLoss>) {
        if let Some(loss) = loss {
            self.note(&format!("from now on, {loss}"));
        }
    }

    /// Returns a reader that starts at the first line of this process.
    pub(crate) fn reader(&self) -> LineReader {
        LineReader::starting_at(self.start, LineSplitter::default())
    }

    /// Returns a reader that starts after the last complete line printed so far.
    pub(crate) fn reader_at_end(&self) -> LineReader {
        let end = self.end.lock();
        LineReader::starting_at(end.position, end.splitter.clone())
    }

    /// Returns the journal position at which the output of this process currently ends.
    pub(crate) fn end_position(&self) -> u64 {
        let end = self.end.lock();
        end.undelivered_from.unwrap_or(end.position)
    }

    pub(crate) fn journal(&self) -> &Mutex<Journal> {
        &self.journal
    }

    /// Returns all lines of this process, including an incomplete last line.
    pub(crate) fn lines(&self) -> Result<Vec<Line>, OutputLoss> {
        LineReader::read_all(&self.journal, &[self.start, self.end_position()])
    }

    /// Returns all lines that the peer has printed, across all its restarts.
    pub(crate) fn lines_of_all_processes(&self) -> Result<Vec<Line>, OutputLoss> {
        let end = self.end_position();
        let bounds = self.journal.lock().process_bounds(end);
        LineReader::read_all(&self.journal, &bounds)
    }

    /// Adds a note from the origin. Reports show the note among the peer's output lines.
    pub(crate) fn note(&self, text: &str) {
        self.write_note(text, PeerEvent::Note(text));
    }

    /// Like [`note`](Self::note), for a fault that the test has injected.
    pub(crate) fn note_fault(&self, text: &str) {
        self.write_note(text, PeerEvent::Fault(text));
    }

    fn write_note(&self, text: &str, event: PeerEvent<'_>) {
        let lines: String = text
            .lines()
            .map(|line| format!("{CONSOLE_PREFIX}{line}\n"))
            .collect();

        let (_, loss) = self.write(OutputSource::Note, lines.as_bytes());
        self.note_loss(loss);
        self.owner.on_event(&self.name, event);
    }

    /// The newest output, with the origin's notes.
    pub(crate) fn tail(&self) -> OutputTail {
        self.read_tail(OriginNotes::Include)
    }

    /// The newest output of the process itself.
    pub(crate) fn tail_without_notes(&self) -> OutputTail {
        self.read_tail(OriginNotes::Omit)
    }

    fn read_tail(&self, notes: OriginNotes) -> OutputTail {
        let mut unread = {
            let end = self.end.lock();
            end.tail_start..end.position
        };

        let mut tail = OutputTail::default();
        while !unread.is_empty() {
            let batch = self.journal.lock().read(unread.clone());
            let Ok(records) = batch else {
                // Continue behind the part that is lost, or give up if that makes no progress.
                let (after_loss, _is_within_line) = self.journal.lock().position_after_loss();
                if after_loss <= unread.start {
                    break;
                }
                unread.start = after_loss;
                continue;
            };

            for record in records.iter() {
                unread.start += record.size();
                match record.source {
                    OutputSource::Note if notes == OriginNotes::Include => {
                        tail.push_line(record.bytes)
                    }
                    OutputSource::Note => {}
                    OutputSource::Console | OutputSource::Stderr => tail.push(record.bytes),
                }
            }
        }
        tail
    }

    /// Finds a one-line explanation in the output of a process that went down for `reason`.
    pub(super) fn exit_message(&self, reason: &Reason) -> Option<ExitMessage> {
        let report = self.announcements.lock().report_explaining(reason);
        match report {
            Some(report) => Some(ExitMessage::from_printed_crash(report)),
            None => ExitMessage::find(&self.tail_without_notes().text(), reason),
        }
    }

    /// Returns the last lines of output, for inclusion in an error.
    pub(crate) fn last_lines(&self) -> String {
        self.tail().last_lines(ERROR_LINES)
    }
}
