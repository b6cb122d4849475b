//! Turns the logged entries of one node into lines. If entries or their bytes are gone, one note
//! marks the gap and counts the dropped lines.

use std::time::Duration;

use peer_report::facts::line::{Line, LineKind};

use super::log::{NodeLog, TranscriptContent, TranscriptEntry};
use crate::output::excerpt::JournalExcerpt;
use crate::output::journal::OutputSource;
use crate::output::line_splitter::LineSplitter;

/// Returns the lines of a node, of which all but the newest `min_lines` may be left out.
///
/// A complete line has the time of its line break. An unfinished line has the time of its last
/// read, so that a test sees what a peer has added to it, even if the line began before that test.
pub(super) fn make_lines(log: NodeLog, max_line_bytes: usize, min_lines: usize) -> Vec<Line> {
    let needed_entries = &log.entries[first_needed_entry(&log.entries, min_lines)..];
    let mut replay = Replay {
        node: &log.node,
        max_line_bytes,
        splitter: LineSplitter::new(max_line_bytes),
        lines: Vec::new(),
        missing_lines: log.totals.lines,
        has_gap: needed_entries.len() < log.totals.entries,
        gap_end: None,
        is_continuous: [false; 2],
        last_read_at: [Duration::ZERO; 2],
    };
    for entry in needed_entries {
        replay.add_entry(entry);
    }

    // Live output shows a line only when it is complete, or when its process has ended.
    let is_shown = false;
    replay.add_unfinished_lines(is_shown);

    // The note goes where the last gap ends. If no entry follows that gap, it ends with the last
    // missing one.
    let mut lines = replay.lines;
    if replay.has_gap {
        let at = replay.gap_end.unwrap_or(log.totals.last_at);
        let index = lines.iter().take_while(|line| line.at < at).count();
        lines.insert(index, Line::gap(at, &log.node, replay.missing_lines));
    }
    lines
}

/// Makes the lines, and keeps track of what is missing.
struct Replay<'a> {
    node: &'a str,
    max_line_bytes: usize,
    splitter: LineSplitter,
    lines: Vec<Line>,
    /// How many of the lines that the log has ever received have not been replayed.
    missing_lines: usize,
    has_gap: bool,
    /// The time of the first entry after the last missing one.
    gap_end: Option<Duration>,
    /// For each of the two output streams, whether its previous entry has been replayed.
    is_continuous: [bool; 2],
    /// For each of the two output streams, the time of its last replayed entry.
    last_read_at: [Duration; 2],
}

impl Replay<'_> {
    fn add_entry(&mut self, entry: &TranscriptEntry) {
        match &entry.content {
            TranscriptContent::Output(excerpt) => {
                // The entry only refers to the bytes in the journal, which may have lost them.
                let Some(bytes) = excerpt.read() else {
                    self.record_lost_output(excerpt);
                    return;
                };
                self.continue_stream(entry, excerpt);
                self.add_output(entry, excerpt, &bytes);
            }
            TranscriptContent::End => self.add_unfinished_lines(entry.is_shown),
            TranscriptContent::OriginLine(kind, text) => self.lines.push(Line {
                at: entry.at,
                node: self.node.to_owned(),
                text: text.clone(),
                is_shown: entry.is_shown,
                kind: *kind,
            }),
        }

        // Every line counts as missing until it has been replayed.
        self.missing_lines -= entry.line_count;
        // A gap, if there is one, ends at the first entry that is replayed after it.
        if self.gap_end.is_none() {
            self.gap_end = Some(entry.at);
        }
    }

    fn add_output(&mut self, entry: &TranscriptEntry, excerpt: &JournalExcerpt, bytes: &[u8]) {
        self.last_read_at[excerpt.source as usize] = entry.at;

        let mut add_line = |line: Vec<u8>, _began_at| {
            let text = line.strip_suffix(b"\n").unwrap_or(&line);
            self.lines
                .push(output_line(self.node, entry.at, text, entry.is_shown));
        };
        self.splitter
            .push(excerpt.source, entry.at, bytes, &mut add_line);
    }

    fn add_unfinished_lines(&mut self, is_shown: bool) {
        for line in self.take_splitter().finish() {
            let source = if line.is_stderr() {
                OutputSource::Stderr
            } else {
                OutputSource::Console
            };
            let at = self.last_read_at[source as usize];
            self.lines
                .push(output_line(self.node, at, line.bytes(), is_shown));
        }
    }

    fn take_splitter(&mut self) -> LineSplitter {
        std::mem::replace(&mut self.splitter, LineSplitter::new(self.max_line_bytes))
    }

    /// Opens a gap, which the next readable entry ends. The unfinished lines are dropped, so that
    /// they are not joined with text from after the gap.
    fn record_lost_output(&mut self, excerpt: &JournalExcerpt) {
        self.take_splitter();
        self.is_continuous[excerpt.source as usize] = false;
        self.has_gap = true;
        self.gap_end = None;
    }

    /// Records that the stream of `entry` is being read. After a gap, leaves out the rest of a line
    /// whose beginning is gone, unless that line fills the whole read.
    fn continue_stream(&mut self, entry: &TranscriptEntry, excerpt: &JournalExcerpt) {
        let stream = excerpt.source as usize;
        let is_first_read = !self.is_continuous[stream];
        self.is_continuous[stream] = true;

        let is_start_lost = is_first_read && self.has_gap && excerpt.is_within_line;
        if is_start_lost && entry.line_count > 0 {
            self.splitter.is_start_lost[stream] = true;
            // `add_entry` counts all lines of the entry as replayed, but this one is left out.
            self.missing_lines += 1;
        }
    }
}

fn output_line(node: &str, at: Duration, text: &[u8], is_shown: bool) -> Line {
    Line {
        at,
        node: node.to_owned(),
        text: String::from_utf8_lossy(text).into_owned(),
        is_shown,
        kind: LineKind::Output,
    }
}

/// Returns the index from which `entries` must be replayed to get the newest `min_lines` lines
/// whole.
fn first_needed_entry(entries: &[TranscriptEntry], min_lines: usize) -> usize {
    let mut line_count = 0;
    for (index, entry) in entries.iter().enumerate().rev() {
        line_count += entry.line_count;
        if line_count > min_lines {
            // A line that ends after this entry may have begun in a much earlier one.
            return oldest_unfinished(&entries[..=index]).unwrap_or(index);
        }
    }
    0
}

/// Returns the index of the entry that begins the oldest line which is unfinished at the end of
/// `entries`.
fn oldest_unfinished(entries: &[TranscriptEntry]) -> Option<usize> {
    let mut first_entry_by_stream = [None; 2];
    for (index, entry) in entries.iter().enumerate() {
        match &entry.content {
            TranscriptContent::Output(excerpt) => {
                let first_entry = &mut first_entry_by_stream[excerpt.source as usize];
                if entry.line_count > 0 {
                    *first_entry = None;
                }
                if entry.is_unfinished && first_entry.is_none() {
                    *first_entry = Some(index);
                }
            }
            TranscriptContent::End => first_entry_by_stream = [None; 2],
            TranscriptContent::OriginLine(..) => {}
        }
    }
    first_entry_by_stream.into_iter().flatten().min()
}
