//! The console of a scope: the output of its peers, line by line, with their names.

use std::collections::HashMap;
use std::fmt;
use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::printed_panics::{PrintedPanic, PrintedPanics};
use crate::util::bounded_log::BoundedLog;
use crate::util::lines;
use crate::util::mutex::Mutex;
use crate::util::name;

/// Shows a line of the console at once, without waiting. It also receives the label of the node.
pub(crate) type Show = Arc<dyn Fn(Option<Arc<str>>, String) + Send + Sync>;

/// How much memory the output takes that a test keeps in case it fails, in bytes.
const KEPT: usize = 16 << 20;
/// The memory of a line besides its text: its entry, and what the allocator adds to two strings.
const OVERHEAD: usize = size_of::<Line>() + 32;
/// Begins the lines of this crate.
const NOTE: &str = "[peer] ";
/// A longer line is shown in pieces of this size.
const LONGEST: usize = 64 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    /// The time since its scope began.
    pub(crate) at: Duration,
    /// The name of the node; empty if the line belongs to none.
    pub(crate) node: String,
    pub(crate) text: String,
    /// Whether it was shown at once, so that a report need not repeat it.
    pub(crate) is_shown: bool,
    pub(crate) kind: LineKind,
}

/// Who wrote a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineKind {
    /// A peer printed it, or it is a part of a panic of the test.
    Output,
    /// A remark of this crate.
    Note,
    /// A remark of this crate about a fault that the test has injected.
    Fault,
}

impl Line {
    /// Whether this crate wrote the line, and not the node.
    pub(crate) fn is_note(&self) -> bool {
        self.text.starts_with(NOTE)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.node.len() + " | ".len() + self.text.len()
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.node.is_empty() { f.write_str(&self.text) } else { write!(f, "{} | {}", self.node, self.text) }
    }
}

pub(crate) struct Console {
    since: Instant,
    state: Mutex<State>,
    sink: Sink,
    longest: usize,
}

enum Sink {
    /// Standard error of this program.
    Stderr,
    /// For a test that shows output at once.
    Show(Show),
    /// The log, which the report of a failed test shows.
    Log,
}

struct State {
    /// The beginning of an unfinished line, by node.
    partial: HashMap<String, Vec<u8>>,
    /// The label of each node that has one.
    labels: HashMap<String, Arc<str>>,
    panics: PrintedPanics,
    log: BoundedLog<Line>,
}

impl Console {
    pub(super) fn of_program() -> Self {
        Self { sink: Sink::Stderr, ..Self::limited(LONGEST, KEPT) }
    }

    pub(super) fn of_test(show: Option<Show>) -> Self {
        Self { sink: show.map_or(Sink::Log, Sink::Show), ..Self::limited(LONGEST, KEPT) }
    }

    /// Shows lines in pieces of `longest` bytes, at least 4, and logs `kept` bytes.
    pub(crate) fn limited(longest: usize, kept: usize) -> Self {
        let (partial, labels, panics) = Default::default();
        let state = State { partial, labels, panics, log: BoundedLog::new(kept) };
        Self { since: Instant::now(), state: Mutex::new(state), sink: Sink::Log, longest }
    }

    pub(super) fn label(&self, node: &str, label: &Arc<str>) {
        self.state.lock().labels.insert(node.to_owned(), Arc::clone(label));
    }

    /// Takes output of `node`, and shows the lines that it completes.
    pub(crate) fn printed(&self, node: &str, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let mut state = self.state.lock();
        let mut line = state.partial.remove(node).unwrap_or_default();
        for part in lines::split(bytes) {
            let (mut text, is_complete) = part.strip_suffix(b"\n").map_or((part, false), |text| (text, true));
            while let Some((fitting, more @ [_, ..])) = text.split_at_checked(self.longest - line.len()) {
                line.extend_from_slice(fitting);
                let rest = line.split_off(lines::complete_characters(&line));
                self.show(&mut state, node, LineKind::Output, &line);
                (line, text) = (rest, more);
            }
            line.extend_from_slice(text);
            if is_complete {
                self.show(&mut state, node, LineKind::Output, &line);
                line.clear();
            }
        }
        if !line.is_empty() {
            state.partial.insert(node.to_owned(), line);
        }
    }

    pub(super) fn note(&self, node: &str, text: &str) {
        self.remark(node, LineKind::Note, text);
    }

    pub(super) fn fault(&self, node: &str, text: &str) {
        self.remark(node, LineKind::Fault, text);
    }

    fn remark(&self, node: &str, kind: LineKind, text: &str) {
        // A program does not show its own name. In a node, the origin adds the name.
        let node = if matches!(self.sink, Sink::Stderr) && node == name::own() { "" } else { node };
        let mut state = self.state.lock();
        for line in text.lines() {
            self.show(&mut state, node, kind, format!("{NOTE}{line}").as_bytes());
        }
    }

    /// Shows the unfinished line of `node`, whose output has ended.
    pub(super) fn flush_node(&self, node: &str) {
        let mut state = self.state.lock();
        if let Some(line) = state.partial.remove(node) {
            self.show(&mut state, node, LineKind::Output, &line);
        }
    }

    pub(crate) fn flush(&self) {
        let mut state = self.state.lock();
        for (node, line) in std::mem::take(&mut state.partial) {
            self.show(&mut state, &node, LineKind::Output, &line);
        }
    }

    pub(super) fn since(&self) -> Instant {
        self.since
    }

    /// The panics that its nodes printed.
    pub(super) fn panics(&self) -> Vec<PrintedPanic> {
        self.state.lock().panics.all()
    }

    pub(super) fn is_live(&self) -> bool {
        matches!(self.sink, Sink::Show(_))
    }

    /// The logged lines, oldest first.
    pub(crate) fn kept(&self) -> Vec<Line> {
        let state = self.state.lock();
        self.with_dropped(state.log.iter().cloned().collect(), state.log.dropped())
    }

    fn with_dropped(&self, mut lines: Vec<Line>, dropped: usize) -> Vec<Line> {
        if dropped > 0 {
            let at = lines.first().map_or(self.since.elapsed(), |oldest| oldest.at);
            let text = format!("({dropped} earlier lines were dropped)");
            lines.insert(0, Line { at, node: String::new(), text, is_shown: self.is_live(), kind: LineKind::Note });
        }
        lines
    }

    /// The lines of its own log, followed by what `others` logged since this console began. The `last` call empties its
    /// own log.
    pub(super) fn kept_with<'a>(&self, others: impl IntoIterator<Item = &'a Self>, last: bool) -> Vec<Line> {
        let taken = last.then(|| self.state.lock().log.take());
        let mut lines = taken.map_or_else(|| self.kept(), |(lines, dropped)| self.with_dropped(lines, dropped));
        for other in others {
            let begun = self.since.saturating_duration_since(other.since);
            let later = other.kept().into_iter().filter(|line| line.at >= begun);
            lines.extend(later.map(|line| Line { at: line.at.saturating_sub(begun), ..line }));
        }
        lines
    }

    /// How many bytes unfinished lines take.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn unfinished(&self) -> usize {
        self.state.lock().partial.values().map(Vec::capacity).sum()
    }

    fn show(&self, state: &mut State, node: &str, kind: LineKind, line: &[u8]) {
        state.panics.line(node, line);
        match &self.sink {
            Sink::Stderr => {
                let between: &[u8] = if node.is_empty() { b"" } else { b" | " };
                let shown = [node.as_bytes(), between, line, b"\n"].concat();
                // Fails if standard error is closed. Then there is no console.
                let _ = std::io::stderr().lock().write_all(&shown);
            }
            Sink::Show(_) | Sink::Log => {
                let text = String::from_utf8_lossy(line).into_owned();
                let line =
                    Line { at: self.since.elapsed(), node: node.to_owned(), text, is_shown: self.is_live(), kind };
                if let Sink::Show(show) = &self.sink {
                    show(state.labels.get(node).cloned(), format!("{node} | {}", line.text));
                }
                let bytes = line.bytes() + OVERHEAD;
                state.log.push(line, bytes);
            }
        }
    }
}
