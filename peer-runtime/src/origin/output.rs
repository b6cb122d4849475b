//! The output of a peer. It is kept as it arrives, and split into lines when a test reads it.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::time::Duration;

use super::last_output::Tail;
use crate::diag::panic::printed_location;
use crate::util::bounded_log::BoundedLog;
use crate::util::mutex::Mutex;

/// The bytes of output that are kept of each peer. A longer line is returned in pieces.
const KEPT: usize = 1 << 20;

/// A line that a peer printed, without its line break. It compares equal to its text.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = peer::start(StartOptions::new().program("echo").args(["hello"])).await?;
/// let line: peer::Line = peer.next_line().await?;
/// assert_eq!(line, "hello");
/// assert!(line.text().starts_with("he") && line.time() < Duration::from_secs(60));
/// # Ok(()) }
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Line {
    text: String,
    time: Duration,
    is_stderr: bool,
}

impl Line {
    fn new(bytes: &[u8], time: Duration, source: Source) -> Self {
        let bytes = bytes.strip_suffix(b"\n").unwrap_or(bytes);
        let bytes = bytes.strip_suffix(b"\r").unwrap_or(bytes);
        Self { text: String::from_utf8_lossy(bytes).into_owned(), time, is_stderr: source == Source::Stderr }
    }

    /// Returns the text of the line. Invalid UTF-8 is replaced.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the text of the line without colours and other escape sequences.
    pub fn plain_text(&self) -> String {
        anstream::adapter::strip_str(&self.text).to_string()
    }

    /// Returns when the first bytes of the line arrived, counted from the start of the process.
    pub fn time(&self) -> Duration {
        self.time
    }

    /// Whether the line was printed on standard error. Always `false` without
    /// [`separate_stderr`](crate::StartOptions::separate_stderr).
    pub fn is_stderr(&self) -> bool {
        self.is_stderr
    }
}

/// Shows the text.
impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Shows the text in quotes.
impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.text)
    }
}

impl PartialEq<str> for Line {
    fn eq(&self, other: &str) -> bool {
        self.text == other
    }
}

impl PartialEq<&str> for Line {
    fn eq(&self, other: &&str) -> bool {
        self.text == *other
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// All output, or standard output alone if standard error is separate.
    Console,
    Stderr,
    /// A note of the origin, which the peer did not print.
    Note,
}

#[derive(Debug)]
struct Piece {
    source: Source,
    /// Counted from the start of the process.
    time: Duration,
    bytes: Box<[u8]>,
}

/// The newest output of a peer, and the notes in between.
#[derive(Debug)]
pub(super) struct Output(BoundedLog<Piece>);

impl Default for Output {
    fn default() -> Self {
        Self(BoundedLog::new(KEPT))
    }
}

impl Output {
    pub(super) fn push(&mut self, source: Source, time: Duration, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.0.push(Piece { source, time, bytes: bytes.into() }, size_of::<Piece>() + bytes.len());
        }
    }

    /// When the standard hook first printed a panic of the main thread, for each source location.
    pub(super) fn first_panics_of_main(&self) -> HashMap<String, Duration> {
        const START: &str = "thread 'main'";
        let (mut text, mut ends, mut first) = (String::new(), Vec::new(), HashMap::new());
        for piece in self.0.iter() {
            text.push_str(&String::from_utf8_lossy(&piece.bytes));
            ends.push((text.len(), piece.time));
        }
        // `contains` is much faster than a search for positions.
        for (at, _) in text.contains(START).then(|| text.match_indices(START)).into_iter().flatten() {
            if let Some(location) = text[at..].lines().next().and_then(printed_location) {
                first.entry(location.to_owned()).or_insert(ends[ends.partition_point(|(end, _)| *end <= at)].1);
            }
        }
        first
    }

    /// The newest output, for reports.
    pub(super) fn tail(&self) -> Tail {
        let mut tail = Tail::default();
        self.0.iter().for_each(|piece| tail.push(&piece.bytes));
        tail
    }
}

/// Splits the output of a peer into lines, and remembers how far it has read.
#[derive(Debug, Default)]
pub(super) struct LineReader {
    /// The number of the next piece.
    next: usize,
    /// The incomplete line of each source, with the time of its first byte.
    unfinished: [Option<(Duration, Vec<u8>)>; 2],
    lines: VecDeque<Line>,
}

impl LineReader {
    /// Takes the next line, if there is one. In a `complete` output, the last line needs no line break.
    pub(super) fn next_line(&mut self, output: &Mutex<Output>, complete: bool) -> Option<Line> {
        // Only on demand, or lines that no test takes would pile up.
        if self.lines.is_empty() {
            self.read(&output.lock(), complete);
        }
        self.lines.pop_front()
    }

    /// Skips all output so far.
    pub(super) fn skip(&mut self, output: &Mutex<Output>) {
        self.read(&output.lock(), false);
        self.lines.clear();
    }

    /// All lines that are kept, an incomplete last one included.
    pub(super) fn all(output: &Mutex<Output>) -> Vec<Line> {
        let mut reader = Self::default();
        reader.read(&output.lock(), true);
        reader.lines.into()
    }

    fn read(&mut self, output: &Output, complete: bool) {
        for Piece { source, time, bytes } in output.0.since(self.next) {
            if *source == Source::Note {
                continue;
            }
            let unfinished = &mut self.unfinished[*source as usize];
            for part in bytes.split_inclusive(|byte| *byte == b'\n') {
                let (begun, mut line) = unfinished.take().unwrap_or((*time, Vec::new()));
                line.extend_from_slice(part);
                if part.ends_with(b"\n") || line.len() >= KEPT {
                    self.lines.push_back(Line::new(&line, begun, *source));
                } else {
                    *unfinished = Some((begun, line));
                }
            }
        }
        self.next = output.0.end();
        if complete {
            self.lines.extend(self.unfinished());
            self.unfinished = Default::default();
        }
    }

    /// The incomplete lines, as far as they have arrived.
    pub(super) fn unfinished(&self) -> Vec<Line> {
        let sources = [Source::Console, Source::Stderr].into_iter().zip(&self.unfinished);
        sources
            .filter_map(|(source, line)| line.as_ref().map(|(begun, line)| Line::new(line, *begun, source)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_of_the_main_thread_is_dated_by_the_first_one_at_its_place() {
        let (mut output, log) = (Output::default(), "busy\n".repeat(100_000));
        let pieces = [
            "thread 'worker' panicked at src/a.rs:1:1:\nthread 'main' has overflowed its stack\n",
            "thread 'main' (7) panicked at src/b.rs:2:2:\nthread '",
            "main' panicked at src/c.rs:3:3:\n",
            "thread 'main' (7) panicked at src/b.rs:2:2:\n",
            "thread 'main' (7) panicked at src/d.rs:4:4:\n",
            &log,
        ];
        (0..).zip(pieces).for_each(|(at, text)| output.push(Source::Console, Duration::from_secs(at), text.as_bytes()));
        let expected = [("src/b.rs:2:2", 1), ("src/c.rs:3:3", 1), ("src/d.rs:4:4", 4)];
        assert_eq!(
            output.first_panics_of_main(),
            expected.map(|(place, at)| (place.into(), Duration::from_secs(at))).into()
        );
    }
}
