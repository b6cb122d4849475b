//! Panics on the threads of a test. They are kept for its report, and not printed where they happen.

use std::thread::ThreadId;
use std::time::{Duration, Instant};

use super::console::{Line, LineKind};
use crate::diag::panic::{Frames, Record};
use crate::util::bounded_log::BoundedLog;
use crate::util::mutex::Mutex;
use crate::util::truncate;

/// How many panics are kept: code that catches its panics may have any number of them.
const KEPT: usize = 256;

#[derive(Clone, Debug)]
pub(crate) struct Panicked {
    number: usize,
    /// The time since the scope began.
    at: Duration,
    thread: ThreadId,
    thread_name: String,
    message: String,
    /// `file:line:column`.
    pub(crate) location: String,
    frames: Frames,
    /// Whether it was printed when it happened.
    is_printed: bool,
}

/// The panics of a scope, until they are reported.
pub(crate) struct Panics {
    since: Instant,
    state: Mutex<State>,
}

struct State {
    count: usize,
    kept: BoundedLog<Panicked>,
    /// Set when the report is written. Later panics are printed.
    is_closed: bool,
    skip: Option<String>,
}

impl Panics {
    pub(super) fn new() -> Self {
        let state = State { count: 0, kept: BoundedLog::new(KEPT), is_closed: false, skip: None };
        Self { since: Instant::now(), state: Mutex::new(state) }
    }

    /// Keeps a panic. Returns false if the report is written already.
    pub(super) fn add(&self, record: &Record, is_printed: bool) -> bool {
        let thread = std::thread::current();
        let mut panicked = Panicked {
            number: 0,
            at: self.since.elapsed(),
            thread: thread.id(),
            thread_name: thread.name().unwrap_or("<unnamed>").to_owned(),
            message: record.message.clone(),
            location: record.location.clone(),
            frames: record.frames.clone(),
            is_printed,
        };
        let mut state = self.state.lock();
        if !state.is_closed {
            state.count += 1;
            panicked.number = state.count;
            // The limit counts panics, so each has the size 1.
            state.kept.push(panicked, 1);
        }
        !state.is_closed
    }

    /// Records why the test is skipped, before the calling thread unwinds.
    pub(crate) fn skip(&self, why: &str) {
        self.state.lock().skip.get_or_insert_with(|| why.to_owned());
    }

    /// Takes the reason of the first skip, whose payload another thread may have caught.
    pub(crate) fn take_skip(&self) -> Option<String> {
        self.state.lock().skip.take()
    }

    /// The newest panic with this message, preferably one of the calling thread.
    pub(crate) fn find(&self, message: &str) -> Option<Panicked> {
        let own = std::thread::current().id();
        let state = self.state.lock();
        let newest = || state.kept.iter().rev().filter(|panic| panic.message == message);
        newest().find(|panic| panic.thread == own).or_else(|| newest().next()).cloned()
    }

    pub(crate) fn remove(&self, reported: Option<&Panicked>) {
        if let Some(reported) = reported {
            self.state.lock().kept.retain(|panic| panic.number != reported.number);
        }
    }

    /// Takes the kept panics, and returns the unprinted ones as lines. After the `last` call, no panic is kept.
    pub(super) fn take(&self, last: bool) -> Vec<Line> {
        let (panics, dropped) = {
            let mut state = self.state.lock();
            state.is_closed |= last;
            state.kept.take()
        };
        let mut lines = Vec::new();
        if let (1.., Some(oldest)) = (dropped, panics.first()) {
            let text = format!("({dropped} earlier panics were dropped)");
            lines.push(Line { at: oldest.at, node: String::new(), text, is_shown: false, kind: LineKind::Note });
        }
        lines.extend(panics.iter().filter(|panic| !panic.is_printed).flat_map(Panicked::lines));
        lines
    }
}

impl Panicked {
    /// The backtrace, if `RUST_BACKTRACE` requests it.
    pub(crate) fn backtrace(&self) -> Option<String> {
        self.frames.asked()
    }

    fn lines(&self) -> Vec<Line> {
        let Self { thread_name, location, message, .. } = self;
        let head = format!("thread '{thread_name}' panicked at {location}:");
        let message = truncate::text(message);
        let message = message.lines().map(|line| format!("  {line}"));
        let backtrace = self.backtrace().unwrap_or_default();
        let backtrace = backtrace.lines().map(str::to_owned);
        let all = std::iter::once(head).chain(message).chain(backtrace);
        all.map(|text| Line { at: self.at, node: String::new(), text, is_shown: false, kind: LineKind::Output })
            .collect()
    }
}
