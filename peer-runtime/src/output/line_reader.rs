//! Reads the journal of a peer line by line.

use std::collections::VecDeque;

use peer_base::util::mutex::Mutex;

use super::journal::{Journal, OutputLoss, OutputSource};
use super::line::Line;
use super::line_splitter::LineSplitter;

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
        let processes = || bounds.windows(2).map(|pair| pair[0]..pair[1]);
        // Check for lost output first, to avoid reading gigabytes only to fail afterwards.
        processes().try_for_each(|process| journal.lock().check_intact(process))?;
        let mut all = Vec::new();
        for process in processes() {
            let mut reader = Self::starting_at(process.start, LineSplitter::new(usize::MAX));
            while reader.position < process.end {
                reader.read_batch(journal, process.end)?;
                all.extend(reader.lines.drain(..));
            }
            all.extend(reader.splitter.finish());
        }
        Ok(all)
    }

    /// Returns the next line before the position `end`. If `is_complete` is true, a last line
    /// without a line break is returned too.
    pub(crate) fn next(
        &mut self,
        journal: &Mutex<Journal>,
        end: u64,
        is_complete: bool,
    ) -> LineReaderStep {
        if let Some(line) = self.lines.pop_front() {
            return LineReaderStep::Line(line);
        }
        if self.position < end {
            if let Err(loss) = self.read_batch(journal, end) {
                let (position, is_cut) = journal.lock().position_after_loss();
                *self = Self::starting_at(position, LineSplitter::default());
                self.splitter.is_start_lost = is_cut;
                return LineReaderStep::Lost(loss);
            }
            if self.position < end {
                return LineReaderStep::More;
            }
        }
        if is_complete {
            self.lines.extend(self.splitter.finish());
        }
        self.lines
            .pop_front()
            .map_or(LineReaderStep::End, LineReaderStep::Line)
    }

    fn read_batch(&mut self, journal: &Mutex<Journal>, end: u64) -> Result<(), OutputLoss> {
        let records = journal.lock().read(self.position..end)?;
        for record in records.iter() {
            let mut found = |bytes, begun| {
                self.lines.push_back(Line::new(
                    bytes,
                    begun,
                    record.source == OutputSource::Stderr,
                ))
            };
            if record.source != OutputSource::Note {
                self.splitter
                    .push(record.source, record.time, record.bytes, &mut found);
            }
            self.position += record.size();
        }
        Ok(())
    }

    /// Returns the incomplete lines that the reader has buffered so far.
    pub(crate) fn partial_lines(&self) -> Vec<Line> {
        self.splitter.clone().finish().collect()
    }
}
