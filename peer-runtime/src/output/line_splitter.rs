//! Splits output into lines.

use std::io::BufRead;
use std::time::Duration;

use super::journal::OutputSource;
use super::line::Line;

/// Maximum line length in bytes for a `LineWait`. A longer line is delivered in pieces, to bound
/// memory use.
const MAX_LINE_BYTES: usize = 4 << 20;

/// Assembles chunks of output into lines.
#[derive(Clone, Debug)]
pub(crate) struct LineSplitter {
    /// The incomplete line of each source.
    partial_lines: [Option<PartialLine>; 2],
    /// For each source, whether the beginning of the current line was lost. Such a line is skipped.
    pub(super) is_start_lost: [bool; 2],
    max_line_bytes: usize,
}

#[derive(Clone, Debug)]
struct PartialLine {
    /// When the first byte arrived.
    time: Duration,
    bytes: Vec<u8>,
}

impl Default for LineSplitter {
    fn default() -> Self {
        Self::new(MAX_LINE_BYTES)
    }
}

impl LineSplitter {
    /// Lines of more than `max_line_bytes`, which must be at least 4, are cut into pieces between
    /// two characters.
    pub(super) fn new(max_line_bytes: usize) -> Self {
        Self {
            partial_lines: Default::default(),
            is_start_lost: [false; 2],
            max_line_bytes,
        }
    }

    /// The memory of the incomplete lines, in bytes.
    #[cfg(any(test, fuzzing))]
    pub(super) fn capacity(&self) -> usize {
        self.partial_lines
            .iter()
            .flatten()
            .map(|line| line.bytes.capacity())
            .sum()
    }

    /// Calls `emit` for each line that `bytes` completes, with the time at which the line's first
    /// byte arrived. `source` must not be [`OutputSource::Note`].
    pub(super) fn push(
        &mut self,
        source: OutputSource,
        time: Duration,
        bytes: &[u8],
        emit: &mut dyn FnMut(Vec<u8>, Duration),
    ) {
        let partial_line = &mut self.partial_lines[source as usize];
        let is_start_lost = &mut self.is_start_lost[source as usize];

        for mut part in split_lines(bytes) {
            let is_complete = matches!(part, [.., b'\n']);
            if *is_start_lost {
                if is_complete {
                    *is_start_lost = false;
                }
                continue;
            }
            let mut line = partial_line.take().unwrap_or(PartialLine {
                time,
                bytes: Vec::new(),
            });

            // Cut pieces off an overlong line. The line break does not count towards the limit.
            let line_break_bytes = if is_complete { 1 } else { 0 };
            while line.bytes.len() + part.len() - line_break_bytes > self.max_line_bytes {
                let room = self.max_line_bytes - line.bytes.len();
                line.bytes.extend_from_slice(&part[..room]);
                part = &part[room..];

                let incomplete_character = line.bytes.split_off(complete_utf8_len(&line.bytes));
                emit(line.bytes, line.time);
                line = PartialLine {
                    time,
                    bytes: incomplete_character,
                };
            }

            line.bytes.extend_from_slice(part);
            if is_complete {
                emit(line.bytes, line.time);
            } else {
                *partial_line = Some(line);
            }
        }
    }

    /// Consumes `bytes` without reporting any lines, and keeps only the incomplete last line.
    pub(crate) fn skip(&mut self, source: OutputSource, time: Duration, mut bytes: &[u8]) {
        // Check for a line break first, because `contains` is much faster than the search for its
        // position below.
        if bytes.contains(&b'\n') {
            self.partial_lines[source as usize] = None;
            bytes = bytes
                .rsplit(|byte| *byte == b'\n')
                .next()
                .unwrap_or_default();
        }
        self.push(source, time, bytes, &mut |_, _| {});
    }

    /// Removes and returns the incomplete lines.
    pub(super) fn finish(&mut self) -> impl Iterator<Item = Line> + use<> {
        let console = self.take_partial_line(OutputSource::Console);
        let stderr = self.take_partial_line(OutputSource::Stderr);
        console.into_iter().chain(stderr)
    }

    fn take_partial_line(&mut self, source: OutputSource) -> Option<Line> {
        let line = self.partial_lines[source as usize].take()?;
        Some(Line::new(line.bytes, line.time, source))
    }
}

/// The lines of `bytes`, each with its line break. The last one may have none.
///
/// This uses `skip_until` for speed. That method runs the standard library's precompiled search,
/// which is fast even when this crate is built without optimization.
pub(crate) fn split_lines(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let unread = bytes;
        // Reading a slice cannot fail.
        let length = bytes.skip_until(b'\n').unwrap_or_default();
        (length > 0).then(|| &unread[..length])
    })
}

/// Returns the length of `bytes` without an incomplete UTF-8 character at its end.
fn complete_utf8_len(bytes: &[u8]) -> usize {
    const MAX_INCOMPLETE_BYTES: usize = 3;

    let earliest_start = bytes.len().saturating_sub(MAX_INCOMPLETE_BYTES);
    for start in (earliest_start..bytes.len()).rev() {
        // The first byte of a multi-byte character has one leading 1 bit for each of its bytes.
        // Every other byte has fewer than two.
        let character_length = bytes[start].leading_ones() as usize;
        if character_length >= 2 {
            let is_complete = start + character_length <= bytes.len();
            return if is_complete { bytes.len() } else { start };
        }
    }
    bytes.len()
}

/// The number of line breaks in `bytes`. Like [`split_lines`], this is fast without optimization.
pub(super) fn count_line_breaks(bytes: &[u8]) -> usize {
    let line_count = split_lines(bytes).count();
    match bytes {
        [] | [.., b'\n'] => line_count,
        _ => line_count - 1,
    }
}
