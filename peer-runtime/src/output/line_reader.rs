//! Reads the journal of a peer line by line.

use std::collections::VecDeque;
use std::time::Duration;

use peer_base::util::mutex::Mutex;

use super::journal::{Journal, Loss, Source};
use super::line::Line;
use super::lines;

/// Maximum line length in bytes for a `LineWait`. A longer line is delivered in pieces, to bound memory use.
const LONGEST: usize = 4 << 20;

/// Assembles chunks of output into lines.
#[derive(Clone, Debug)]
pub(crate) struct Splitter {
    /// The incomplete line of each source, with the time of its first byte.
    unfinished: [Option<(Duration, Vec<u8>)>; 2],
    /// For each source, whether the beginning of the current line was lost. Such a line is skipped.
    is_cut: [bool; 2],
    longest: usize,
}

impl Default for Splitter {
    fn default() -> Self {
        Self { unfinished: Default::default(), is_cut: [false; 2], longest: LONGEST }
    }
}

impl Splitter {
    /// Calls `found` for each line that `bytes` completes, with the time at which the line's first byte arrived.
    fn push(&mut self, source: Source, time: Duration, bytes: &[u8], found: &mut dyn FnMut(Vec<u8>, Duration)) {
        let (unfinished, is_cut) = (&mut self.unfinished[source as usize], &mut self.is_cut[source as usize]);
        for part in lines::split(bytes) {
            let is_complete = matches!(part, [.., b'\n']);
            if *is_cut {
                *is_cut = !is_complete;
                continue;
            }
            let (begun, mut line) = unfinished.take().unwrap_or((time, Vec::new()));
            line.extend_from_slice(part);
            if !is_complete && line.len() <= self.longest {
                *unfinished = Some((begun, line));
                continue;
            }
            if !is_complete {
                let rest = line.split_off(lines::complete_characters(&line));
                *unfinished = (!rest.is_empty()).then_some((time, rest));
            }
            found(line, begun);
        }
    }

    /// Consumes `bytes` without reporting any lines, and keeps only the incomplete last line.
    pub(crate) fn skip(&mut self, source: Source, time: Duration, mut bytes: &[u8]) {
        // Check for a line break first, because `contains` is much faster than the search for its position below.
        if bytes.contains(&b'\n') {
            self.unfinished[source as usize] = None;
            bytes = bytes.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        }
        self.push(source, time, bytes, &mut |_, _| {});
    }

    /// Removes and returns the incomplete lines.
    fn finish(&mut self) -> impl Iterator<Item = Line> + use<> {
        let lines = std::mem::take(&mut self.unfinished).into_iter().zip([false, true]);
        lines.filter_map(|(line, is_stderr)| line.map(|(begun, bytes)| Line::new(bytes, begun, is_stderr)))
    }
}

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
    /// Creates a reader at `position`. `splitter` holds the lines that are incomplete at that position.
    pub(crate) fn at(position: u64, splitter: Splitter) -> Self {
        Self { position, splitter, lines: VecDeque::new() }
    }

    /// Reads all lines that several consecutive processes of a peer have printed. `bounds` holds the journal position at
    /// which the output of each process begins, followed by the end position. Long lines are not split.
    pub(crate) fn all(journal: &Mutex<Journal>, bounds: &[u64]) -> Result<Vec<Line>, Loss> {
        let processes = || bounds.windows(2).map(|pair| pair[0]..pair[1]);
        // Check for lost output first, to avoid reading gigabytes only to fail afterwards.
        processes().try_for_each(|process| journal.lock().check(process))?;
        let mut all = Vec::new();
        for process in processes() {
            let mut reader = Self::at(process.start, Splitter { longest: usize::MAX, ..Splitter::default() });
            while reader.position < process.end {
                reader.read(journal, process.end)?;
                all.extend(reader.lines.drain(..));
            }
            all.extend(reader.splitter.finish());
        }
        Ok(all)
    }

    /// Returns the next line before the position `end`. If `is_complete` is true, a last line without a line break is
    /// returned too.
    pub(crate) fn next(&mut self, journal: &Mutex<Journal>, end: u64, is_complete: bool) -> Next {
        if let Some(line) = self.lines.pop_front() {
            return Next::Line(line);
        }
        if self.position < end {
            if let Err(loss) = self.read(journal, end) {
                let (position, is_cut) = journal.lock().after_loss();
                *self = Self::at(position, Splitter { is_cut, ..Splitter::default() });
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
            let mut found =
                |bytes, begun| self.lines.push_back(Line::new(bytes, begun, record.source == Source::Stderr));
            if record.source != Source::Note {
                self.splitter.push(record.source, record.time, record.bytes, &mut found);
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
