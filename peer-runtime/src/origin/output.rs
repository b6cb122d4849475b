//! The most recent output of a process, used for reports and for crash detection. The [`Spool`](super::spool::Spool)
//! holds the complete output.

use std::collections::HashMap;
use std::time::Duration;

use super::last_output::Tail;
use crate::diag::foreign::printed_panic::printed_location;
use crate::util::bounded_log::BoundedLog;

/// Number of bytes of recent output that are kept for each process.
const KEPT: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// All output, or standard output alone if standard error is separate.
    Console,
    Stderr,
}

#[derive(Debug)]
struct Piece {
    /// When the bytes arrived, measured from the start of the process.
    time: Duration,
    bytes: Box<[u8]>,
}

/// The most recent output of a peer, interleaved with the origin's notes.
#[derive(Debug)]
pub(super) struct Output(BoundedLog<Piece>);

impl Default for Output {
    fn default() -> Self {
        Self(BoundedLog::new(KEPT))
    }
}

impl Output {
    pub(super) fn push(&mut self, time: Duration, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.0.push(Piece { time, bytes: bytes.into() }, size_of::<Piece>() + bytes.len());
        }
    }

    /// For each source location, returns when the default panic hook first printed a main-thread panic at that
    /// location.
    pub(super) fn first_panics_of_main(&self) -> HashMap<String, Duration> {
        const START: &str = "thread 'main'";
        let (mut text, mut ends, mut first) = (String::new(), Vec::new(), HashMap::new());
        for piece in self.0.iter() {
            text.push_str(&String::from_utf8_lossy(&piece.bytes));
            ends.push((text.len(), piece.time));
        }
        // Check for a match first, because `contains` is much faster than `match_indices`.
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
        (0..).zip(pieces).for_each(|(at, text)| output.push(Duration::from_secs(at), text.as_bytes()));
        let expected = [("src/b.rs:2:2", 1), ("src/c.rs:3:3", 1), ("src/d.rs:4:4", 4)];
        assert_eq!(
            output.first_panics_of_main(),
            expected.map(|(place, at)| (place.into(), Duration::from_secs(at))).into()
        );
    }
}
