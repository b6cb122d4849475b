//! Reads the journal of a peer line by line. The *journal* stores the peer's output as records, and
//! a *position* is a byte offset in it.

use std::collections::VecDeque;

use peer_base::util::mutex::Mutex;

use super::journal::{Journal, OutputLoss, OutputSource};
use super::line::Line;
use super::line_splitter::LineSplitter;

/// Whether a process can still add to its output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutputProgress {
    /// A last line without a line break is held back, because its rest may follow.
    Ongoing,
    /// A last line without a line break counts as a line.
    Complete,
}

/// The result of one step of a reader.
pub(crate) enum LineReaderStep {
    Line(Line),
    /// The reader has read a batch of output, and more is available. Call `next` again.
    More,
    /// The reader has skipped a part of the output that was lost.
    Lost(OutputLoss),
    End,
}

/// A cursor that reads the output of one process line by line.
#[derive(Debug)]
pub(crate) struct LineReader {
    position: u64,
    splitter: LineSplitter,
    lines: VecDeque<Line>,
}

impl LineReader {
    /// Creates a reader at `position`. `splitter` holds the lines that are incomplete at that
    /// position.
    pub(crate) fn starting_at(position: u64, splitter: LineSplitter) -> Self {
        Self {
            position,
            splitter,
            lines: VecDeque::new(),
        }
    }

    /// Reads all lines that several consecutive processes of a peer have printed. `bounds` holds
    /// the journal position at which the output of each process begins, followed by the end
    /// position. Long lines are not split.
    pub(crate) fn read_all(
        journal: &Mutex<Journal>,
        bounds: &[u64],
    ) -> Result<Vec<Line>, OutputLoss> {
        let process_ranges = || bounds.windows(2).map(|pair| pair[0]..pair[1]);
        // Check for lost output first, to avoid reading gigabytes only to fail afterwards.
        for range in process_ranges() {
            journal.lock().check_intact(range)?;
        }

        let mut lines = Vec::new();
        for range in process_ranges() {
            let mut reader = Self::starting_at(range.start, LineSplitter::new(usize::MAX));
            while reader.position < range.end {
                reader.read_batch(journal, range.end)?;
                lines.extend(reader.lines.drain(..));
            }
            lines.extend(reader.splitter.finish());
        }
        Ok(lines)
    }

    /// Returns the next line before the position `end`.
    pub(crate) fn next(
        &mut self,
        journal: &Mutex<Journal>,
        end: u64,
        progress: OutputProgress,
    ) -> LineReaderStep {
        if let Some(line) = self.lines.pop_front() {
            return LineReaderStep::Line(line);
        }

        if self.position < end {
            if let Err(loss) = self.read_batch(journal, end) {
                self.skip_lost_output(journal);
                return LineReaderStep::Lost(loss);
            }
            // Read only one batch in each call. Its lines stay queued for the next calls.
            if self.position < end {
                return LineReaderStep::More;
            }
        }

        if progress == OutputProgress::Complete {
            self.lines.extend(self.splitter.finish());
        }
        self.lines
            .pop_front()
            .map_or(LineReaderStep::End, LineReaderStep::Line)
    }

    /// Continues after the lost part. The rest of a line that began in that part is skipped too.
    fn skip_lost_output(&mut self, journal: &Mutex<Journal>) {
        let (position, is_within_line) = journal.lock().position_after_loss();
        let mut splitter = LineSplitter::default();
        splitter.is_start_lost = is_within_line;
        *self = Self::starting_at(position, splitter);
    }

    /// Reads the next records, and queues the lines that they complete. Skips the origin's notes.
    fn read_batch(&mut self, journal: &Mutex<Journal>, end: u64) -> Result<(), OutputLoss> {
        let records = journal.lock().read(self.position..end)?;
        for record in records.iter() {
            self.position += record.size();
            if record.source == OutputSource::Note {
                continue;
            }

            let mut queue_line =
                |bytes, time| self.lines.push_back(Line::new(bytes, time, record.source));
            self.splitter
                .push(record.source, record.time, record.bytes, &mut queue_line);
        }
        Ok(())
    }

    /// Drops the text of the incomplete lines, so that their rests count as whole lines.
    pub(crate) fn discard_partial_lines(&mut self) {
        self.splitter = LineSplitter::default();
    }

    /// Returns the incomplete lines that the reader has buffered so far.
    pub(crate) fn partial_lines(&self) -> Vec<Line> {
        self.splitter.clone().finish().collect()
    }
}
