//! Records what the test itself did, for the timeline of a failed test: the lines that it printed,
//! and its attempts in `eventually`.

use std::collections::VecDeque;
use std::panic::Location;
use std::time::Instant;

use peer_base::text::truncate;
use peer_base::util::mutex::Mutex;
use peer_report::facts::timeline::TestActivity;

use crate::util::bounded_log::BoundedLog;

/// The memory limit for recorded lines, in bytes. The oldest lines are dropped first.
const MAX_OUTPUT_BYTES: usize = 1 << 20;
/// The maximum length of a recorded line, in bytes. Longer lines are truncated.
const MAX_LINE_BYTES: usize = 16 << 10;
/// The maximum number of recorded `Attempts` entries. Each entry stands for consecutive attempts
/// with the same result. The oldest entries are dropped first.
const MAX_ATTEMPT_SERIES: usize = 500;
/// The maximum length of an attempt's recorded result. Longer results are truncated.
const MAX_RESULT_BYTES: usize = 1 << 10;

/// Consecutive attempts of one call of `eventually` that had the same result.
#[derive(Clone, Debug)]
pub(crate) struct AttemptSeries {
    /// Identifies the `eventually` call, to tell concurrent calls apart.
    pub(super) call_id: u64,
    pub(crate) location: &'static Location<'static>,
    /// The numbers of the first and the last attempt in the series, starting at 1.
    pub(crate) first: u32,
    pub(crate) last: u32,
    pub(crate) started_at: Instant,
    pub(crate) ended_at: Instant,
    /// Why the attempts failed, or `None` for a successful attempt.
    pub(crate) failure: Option<String>,
}

#[derive(Default)]
pub struct TestActivityLog {
    output: Mutex<TestOutput>,
    attempts: Mutex<VecDeque<AttemptSeries>>,
    polling_timed_out_at: Mutex<Option<Instant>>,
}

struct TestOutput {
    lines: BoundedLog<(Instant, String)>,
    /// The unfinished last line, and when it began.
    partial: Option<(Instant, Vec<u8>)>,
}

impl Default for TestOutput {
    fn default() -> Self {
        Self {
            lines: BoundedLog::new(MAX_OUTPUT_BYTES),
            partial: None,
        }
    }
}

impl TestActivityLog {
    /// Records output that the test printed.
    pub(crate) fn record_output(&self, bytes: &[u8]) {
        let mut output = self.output.lock();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let (at, mut line) = output
                .partial
                .take()
                .unwrap_or_else(|| (Instant::now(), Vec::new()));
            let text = part.strip_suffix(b"\n").unwrap_or(part);
            line.extend_from_slice(&text[..text.len().min(MAX_LINE_BYTES - line.len())]);
            if text.len() == part.len() {
                output.partial = Some((at, line));
            } else {
                let text = String::from_utf8_lossy(&line).into_owned();
                let bytes = size_of::<(Instant, String, usize)>() + text.len();
                output.lines.push((at, text), bytes);
            }
        }
    }

    /// Records an attempt. If the previous attempt of the same call had the same result, extends
    /// that series instead.
    pub(super) fn record_attempt(&self, mut attempt: AttemptSeries) {
        attempt.failure = attempt
            .failure
            .map(|text| truncate::prefix(&text, MAX_RESULT_BYTES).to_owned());
        let mut all = self.attempts.lock();
        let before = all
            .iter_mut()
            .rfind(|series| series.call_id == attempt.call_id);
        if let Some(series) = before.filter(|series| series.failure == attempt.failure) {
            (series.last, series.ended_at) = (attempt.last, attempt.ended_at);
            return;
        }
        if all.len() == MAX_ATTEMPT_SERIES {
            all.pop_front();
        }
        all.push_back(attempt);
    }

    /// Records that an `eventually` call has timed out although its last attempts finished quickly.
    /// This shows that the test was polling, and was not blocked by a hanging request.
    pub(super) fn record_polling_timeout(&self) {
        *self.polling_timed_out_at.lock() = Some(Instant::now());
    }

    /// Returns when `stop_polling` was last called.
    pub fn polling_timed_out_at(&self) -> Option<Instant> {
        *self.polling_timed_out_at.lock()
    }

    /// The lines, oldest first, and then the attempts. Their times are measured from `since`.
    pub fn entries(&self, since: Instant) -> Vec<TestActivity> {
        let (output, time) = (self.output.lock(), |at: Instant| {
            at.saturating_duration_since(since)
        });
        let oldest = output
            .lines
            .iter()
            .next()
            .filter(|_| output.lines.dropped() > 0);
        let dropped = oldest.map(|(at, _)| TestActivity::Dropped {
            at: time(*at),
            lines: output.lines.dropped(),
        });
        let partial = output
            .partial
            .iter()
            .map(|(at, line)| (*at, String::from_utf8_lossy(line).into_owned()));
        let lines = output.lines.iter().cloned().chain(partial);
        let lines = lines.map(|(at, text)| TestActivity::Line { at: time(at), text });
        let series = |AttemptSeries {
                          location,
                          first,
                          last,
                          started_at: begun,
                          ended_at: ended,
                          failure,
                          ..
                      }| TestActivity::Attempts {
            at: time(begun),
            took: ended - begun,
            location: location.into(),
            first,
            last,
            failure,
        };
        dropped
            .into_iter()
            .chain(lines)
            .chain(self.attempts.lock().iter().cloned().map(series))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(lane: &TestActivityLog) -> Vec<String> {
        let show = |entry| match entry {
            TestActivity::Line { text, .. } => text,
            TestActivity::Attempts { first, last, .. } => format!("{first}-{last}"),
            _ => "dropped".to_owned(),
        };
        lane.entries(Instant::now()).into_iter().map(show).collect()
    }

    fn attempt(call: u64, number: u32, failure: &str) -> AttemptSeries {
        let (now, location, failure) =
            (Instant::now(), Location::caller(), Some(failure.to_owned()));
        AttemptSeries {
            call_id: call,
            location,
            first: number,
            last: number,
            started_at: now,
            ended_at: now,
            failure,
        }
    }

    #[test]
    fn pieces_become_lines_within_the_limits() {
        let lane = TestActivityLog::default();
        [&b"a\n\nb\xc3"[..], b"\xa4\nunfinished"]
            .iter()
            .for_each(|piece| lane.record_output(piece));
        assert_eq!(shown(&lane), ["a", "", "bä", "unfinished"]);
        (0..100)
            .for_each(|_| lane.record_output(("x".repeat(2 * MAX_LINE_BYTES) + "\n").as_bytes()));
        let lines = shown(&lane);
        assert_eq!(
            (&*lines[0], lines[1].len(), lines.len()),
            ("dropped", MAX_LINE_BYTES, MAX_OUTPUT_BYTES / MAX_LINE_BYTES)
        );
    }

    #[test]
    fn equal_attempts_of_one_call_are_folded_and_the_newest_are_kept() {
        let lane = TestActivityLog::default();
        for (call, number, failure) in [
            (1, 1, "a"),
            (2, 1, "a"),
            (1, 2, "a"),
            (1, 3, "b"),
            (1, 4, "a"),
        ] {
            lane.record_attempt(attempt(call, number, failure));
        }
        assert_eq!(shown(&lane), ["1-2", "1-1", "3-3", "4-4"]);
        (1..=600).for_each(|number| lane.record_attempt(attempt(3, number, &number.to_string())));
        assert_eq!(
            (shown(&lane).len(), &*shown(&lane)[0]),
            (MAX_ATTEMPT_SERIES, "101-101")
        );
    }
}
