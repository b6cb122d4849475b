//! Reads the journal of a peer line by line.

use std::collections::VecDeque;

use peer_base::util::mutex::Mutex;

use super::journal::{Journal, Loss, Source};
use super::line::Line;
use super::lines::Splitter;

/// The result of one step of a reader.
pub(crate) enum Next {
    Line(Line),
    /// The reader has read a batch of output, and more is available. Call `next` again.
    More,
    /// The reader has skipped a part of the output that was lost.
    Lost(Loss),
    End,
}

/// A cursor that reads the output of one process line by line.
#[derive(Debug)]
pub(crate) struct LineReader {
    position: u64,
    splitter: Splitter,
    lines: VecDeque<Line>,
}

impl LineReader {
    /// Creates a reader at `position`. `splitter` holds the lines that are incomplete at that
    /// position.
    pub(crate) fn at(position: u64, splitter: Splitter) -> Self {
        Self {
            position,
            splitter,
            lines: VecDeque::new(),
        }
    }

    /// Reads all lines that several consecutive processes of a peer have printed. `bounds` holds
    /// the journal position at which the output of each process begins, followed by the end
    /// position. Long lines are not split.
    pub(crate) fn all(journal: &Mutex<Journal>, bounds: &[u64]) -> Result<Vec<Line>, Loss> {
        let processes = || bounds.windows(2).map(|pair| pair[0]..pair[1]);
        // Check for lost output first, to avoid reading gigabytes only to fail afterwards.
        processes().try_for_each(|process| journal.lock().check(process))?;
        let mut all = Vec::new();
        for process in processes() {
            let mut reader = Self::at(process.start, Splitter::new(usize::MAX));
            while reader.position < process.end {
                reader.read(journal, process.end)?;
                all.extend(reader.lines.drain(..));
            }
            all.extend(reader.splitter.finish());
        }
        Ok(all)
    }

    /// Returns the next line before the position `end`. If `is_complete` is true, a last line
    /// without a line break is returned too.
    pub(crate) fn next(&mut self, journal: &Mutex<Journal>, end: u64, is_complete: bool) -> Next {
        if let Some(line) = self.lines.pop_front() {
            return Next::Line(line);
        }
        if self.position < end {
            if let Err(loss) = self.read(journal, end) {
                let (position, is_cut) = journal.lock().after_loss();
                *self = Self::at(position, Splitter::default());
                self.splitter.is_cut = is_cut;
                return Next::Lost(loss);
            }
            if self.position < end {
                return Next::More;
            }
        }
        if is_complete {
            self.lines.extend(self.splitter.finish());
        }
        self.lines.pop_front().map_or(Next::End, Next::Line)
    }

    fn read(&mut self, journal: &Mutex<Journal>, end: u64) -> Result<(), Loss> {
        let records = journal.lock().read(self.position..end)?;
        for record in records.iter() {
            let mut found = |bytes, begun| {
                self.lines
                    .push_back(Line::new(bytes, begun, record.source == Source::Stderr))
            };
            if record.source != Source::Note {
                self.splitter
                    .push(record.source, record.time, record.bytes, &mut found);
            }
            self.position += record.size();
        }
        Ok(())
    }

    /// Returns the incomplete lines that the reader has buffered so far.
    pub(crate) fn unfinished(&self) -> Vec<Line> {
        self.splitter.clone().finish().collect()
    }
}
