//! Records the panics on a test's threads, so that they appear in the test's report instead of
//! being printed immediately.

use std::thread::ThreadId;
use std::time::{Duration, Instant};

use peer_base::text::truncate;
use peer_base::util::mutex::Mutex;
use peer_node::diag::panic::{PanicFrames, PanicRecord, RemotePanic};
use peer_report::facts::line::{Line, LineKind};

use crate::util::bounded_log::BoundedLog;

/// The maximum number of panics kept. Code that catches its panics can produce any number of them.
const MAX_PANICS: usize = 256;

/// Whether a scope's output may be collected again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputCollection {
    /// The scope keeps the output of its peers, and goes on recording panics.
    Interim,
    /// The scope's output is freed, and later panics are printed instead of recorded.
    Final,
}

#[derive(Clone, Debug)]
struct TestThreadPanic {
    number: usize,
    /// The time since the scope began.
    at: Duration,
    thread: ThreadId,
    thread_name: String,
    message: String,
    /// `file:line:column`.
    location: String,
    frames: PanicFrames,
    /// Whether it was printed when it happened.
    is_printed: bool,
}

/// Holds the panics of a scope until they are reported.
pub struct TestPanics {
    started_at: Instant,
    state: Mutex<PanicLog>,
}

struct PanicLog {
    /// How many panics were ever recorded, which is also the number of the newest.
    count: usize,
    entries: BoundedLog<TestThreadPanic>,
    /// Set when the report is written. Later panics are printed.
    is_closed: bool,
    skip_reason: Option<String>,
    rank_panic: Option<RemotePanic>,
}

impl TestPanics {
    pub(crate) fn new() -> Self {
        let state = PanicLog {
            count: 0,
            entries: BoundedLog::new(MAX_PANICS),
            is_closed: false,
            skip_reason: None,
            rank_panic: None,
        };
        Self {
            started_at: Instant::now(),
            state: Mutex::new(state),
        }
    }

    /// Records a panic. Returns false if the report has already been written.
    pub(super) fn add(&self, record: &PanicRecord, is_printed: bool) -> bool {
        let thread = std::thread::current();
        let mut entry = TestThreadPanic {
            // The number is assigned below, under the lock.
            number: 0,
            at: self.started_at.elapsed(),
            thread: thread.id(),
            thread_name: thread.name().unwrap_or("<unnamed>").to_owned(),
            message: record.message.clone(),
            location: record.location.clone(),
            frames: record.frames.clone(),
            is_printed,
        };

        let mut state = self.state.lock();
        if state.is_closed {
            return false;
        }

        state.count += 1;
        entry.number = state.count;
        // The limit is a number of panics rather than bytes, so each entry has size 1.
        state.entries.push(entry, 1);
        true
    }

    /// Records why the test is skipped, before the calling thread unwinds.
    pub fn record_skip(&self, why: &str) {
        self.state
            .lock()
            .skip_reason
            .get_or_insert_with(|| why.to_owned());
    }

    /// Removes and returns the reason from the test's first `skip`. `skip` unwinds with a panic,
    /// and another thread may catch that panic, so the reason is also stored here.
    pub fn take_skip_reason(&self) -> Option<String> {
        self.state.lock().skip_reason.take()
    }

    /// Returns the number of the newest panic with this message, preferring panics of the calling
    /// thread.
    pub fn find_by_message(&self, message: &str) -> Option<usize> {
        let this_thread = std::thread::current().id();
        let state = self.state.lock();

        let newest_first = || {
            state
                .entries
                .iter()
                .rev()
                .filter(|panic| panic.message == message)
        };
        newest_first()
            .find(|panic| panic.thread == this_thread)
            .or_else(|| newest_first().next())
            .map(|panic| panic.number)
    }

    /// Removes the panic with this number, because it is reported as the test's failure. Returns
    /// its stack.
    pub fn remove(&self, number: usize) -> Option<PanicFrames> {
        let mut state = self.state.lock();
        let frames = state
            .entries
            .iter()
            .find(|panic| panic.number == number)
            .map(|panic| panic.frames.clone());
        state.entries.retain(|panic| panic.number != number);
        frames
    }

    /// Keeps the panic of a rank, so that its backtrace is fetched before its node stops.
    pub fn set_rank_panic(&self, panic: Option<RemotePanic>) {
        self.state.lock().rank_panic = panic;
    }

    pub fn take_rank_panic(&self) -> Option<RemotePanic> {
        self.state.lock().rank_panic.take()
    }

    /// Removes the recorded panics, and returns as lines those that were not printed yet.
    pub fn take_lines(&self, collection: OutputCollection) -> Vec<Line> {
        let (panics, dropped) = {
            let mut state = self.state.lock();
            if collection == OutputCollection::Final {
                state.is_closed = true;
            }
            state.entries.take()
        };

        let mut lines = Vec::new();
        if dropped > 0
            && let Some(oldest) = panics.first()
        {
            let text = format!("({dropped} earlier panics were dropped)");
            lines.push(Line {
                at: oldest.at,
                node: String::new(),
                text,
                is_shown: false,
                kind: LineKind::Note,
            });
        }

        lines.extend(
            panics
                .iter()
                .filter(|panic| !panic.is_printed)
                .flat_map(TestThreadPanic::lines),
        );
        lines
    }
}

impl TestThreadPanic {
    /// Formats the panic as lines of the test's output, which belong to no node.
    fn lines(&self) -> Vec<Line> {
        let Self {
            thread_name,
            location,
            message,
            ..
        } = self;
        let head = format!("thread '{thread_name}' panicked at {location}:");
        let message = truncate::omit_middle(message);
        let message = message.lines().map(|line| format!("  {line}"));
        let backtrace = self.frames.format_if_requested().unwrap_or_default();
        let backtrace = backtrace.lines().map(str::to_owned);

        let texts = std::iter::once(head).chain(message).chain(backtrace);
        texts
            .map(|text| Line {
                at: self.at,
                node: String::new(),
                text,
                is_shown: false,
                kind: LineKind::Output,
            })
            .collect()
    }
}
