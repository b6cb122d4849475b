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
    /// The incomplete line of each source, with the time of its first byte.
    partial_lines: [Option<(Duration, Vec<u8>)>; 2],
    /// For each source, whether the beginning of the current line was lost. Such a line is skipped.
    pub(super) is_start_lost: [bool; 2],
    max_line_bytes: usize,
}

impl Default for LineSplitter {
    fn default() -> Self {
        Self::new(MAX_LINE_BYTES)
    }
}

impl LineSplitter {
    /// Lines of more than `longest` bytes, which must be at least 4, are cut into pieces between
    /// two characters.
    pub(super) fn new(longest: usize) -> Self {
        Self {
            partial_lines: Default::default(),
            is_start_lost: [false; 2],
            max_line_bytes: longest,
        }
    }

    /// The memory of the incomplete lines, in bytes.
    #[cfg(any(test, fuzzing))]
    pub(super) fn capacity(&self) -> usize {
        self.partial_lines
            .iter()
            .flatten()
            .map(|(_, line)| line.capacity())
            .sum()
    }

    /// Calls `found` for each line that `bytes` completes, with the time at which the line's first
    /// byte arrived.
    pub(super) fn push(
        &mut self,
        source: OutputSource,
        time: Duration,
        bytes: &[u8],
        found: &mut dyn FnMut(Vec<u8>, Duration),
    ) {
        let (unfinished, is_cut) = (
            &mut self.partial_lines[source as usize],
            &mut self.is_start_lost[source as usize],
        );
        for mut part in split_lines(bytes) {
            let is_complete = matches!(part, [.., b'\n']);
            if *is_cut {
                *is_cut = !is_complete;
                continue;
            }
            let (mut begun, mut line) = unfinished.take().unwrap_or((time, Vec::new()));
            while line.len() + part.len() - usize::from(is_complete) > self.max_line_bytes {
                let (fitting, more) = part.split_at(self.max_line_bytes - line.len());
                line.extend_from_slice(fitting);
                let rest = line.split_off(complete_utf8_len(&line));
                found(line, begun);
                (begun, line, part) = (time, rest, more);
            }
            line.extend_from_slice(part);
            if is_complete {
                found(line, begun);
            } else {
                *unfinished = Some((begun, line));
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
        let lines = std::mem::take(&mut self.partial_lines)
            .into_iter()
            .zip([false, true]);
        lines.filter_map(|(line, is_stderr)| {
            line.map(|(begun, bytes)| Line::new(bytes, begun, is_stderr))
        })
    }
}

/// The lines of `bytes`, each with its line break. The last one may have none.
///
/// This uses `skip_until` for speed. That method runs the standard library's precompiled search,
/// which is fast even when this crate is built without optimization.
pub(crate) fn split_lines(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let all = bytes;
        // Reading a slice cannot fail.
        let length = bytes.skip_until(b'\n').unwrap_or_default();
        (length > 0).then(|| &all[..length])
    })
}

/// Returns the length of `bytes` without an incomplete UTF-8 character at its end.
pub(crate) fn complete_utf8_len(bytes: &[u8]) -> usize {
    // The first byte of a multi-byte character contains its length.
    let begun = (1..=bytes.len().min(3)).find(|&n| bytes[bytes.len() - n] >= 0xC0);
    let cut = begun.filter(|&n| bytes[bytes.len() - n].leading_ones() as usize > n);
    bytes.len() - cut.unwrap_or(0)
}

/// The number of line breaks in `bytes`. Like [`split_lines`], this is fast without optimization.
pub(super) fn count_line_breaks(bytes: &[u8]) -> usize {
    split_lines(bytes).count() - usize::from(!matches!(bytes, [] | [.., b'\n']))
}
