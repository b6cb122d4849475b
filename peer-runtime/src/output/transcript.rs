//! The console of a scope: the output of its peers, split into lines that each carry the peer's name.

use std::collections::HashMap;
use std::io::Write;
use std::sync::Arc;
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_base::util::name;
use peer_node::node::extension::NOTE;
use peer_report::facts::line::{Line, LineKind};

use super::lines;
use crate::util::bounded_log::BoundedLog;

/// A callback that displays a console line immediately, and must not block. Its arguments are the node's label and the
/// line.
pub type Show = Arc<dyn Fn(Option<Arc<str>>, String) + Send + Sync>;

/// The memory limit, in bytes, for the output that a test keeps in case it fails.
const KEPT: usize = 16 << 20;
/// The memory overhead of a logged line: its log entry, plus the allocator's overhead for two strings.
const OVERHEAD: usize = size_of::<Line>() + 32;
/// The maximum line length, in bytes. Longer lines are split into pieces of this size.
const LONGEST: usize = 64 << 10;

pub(crate) struct Transcript {
    since: Instant,
    state: Mutex<ConsoleState>,
    sink: Destination,
    longest: usize,
}

enum Destination {
    /// Standard error of this program.
    Stderr,
    /// A callback, for a test that displays its output live.
    Show(Show),
    /// The log, which the report of a failed test shows.
    Log,
}

struct ConsoleState {
    /// The unfinished last line of each node.
    partial: HashMap<String, Vec<u8>>,
    /// The label of each node that has one.
    labels: HashMap<String, Arc<str>>,
    log: BoundedLog<Line>,
    /// Whether lines only go into the log, although the console is live.
    is_muted: bool,
}

impl Transcript {
    pub(crate) fn of_program() -> Self {
        Self { sink: Destination::Stderr, ..Self::limited(LONGEST, KEPT) }
    }

    /// Creates a console that splits lines after `longest` bytes (which must be at least 4), and keeps up to `kept`
    /// bytes in its log.
    pub(crate) fn limited(longest: usize, kept: usize) -> Self {
        let (partial, labels) = Default::default();
        let state = ConsoleState { partial, labels, log: BoundedLog::new(kept), is_muted: false };
        Self { since: Instant::now(), state: Mutex::new(state), sink: Destination::Log, longest }
    }

    pub(crate) fn label(&self, node: &str, label: &Arc<str>) {
        self.state.lock().labels.insert(node.to_owned(), Arc::clone(label));
    }

    /// Appends output from `node`, and shows each line that is now complete.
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

    pub(crate) fn note(&self, node: &str, text: &str) {
        self.remark(node, LineKind::Note, text);
    }

    pub(crate) fn fault(&self, node: &str, text: &str) {
        self.remark(node, LineKind::Fault, text);
    }

    fn remark(&self, node: &str, kind: LineKind, text: &str) {
        // Do not prefix a note with this process's own name on standard error. If this process is a node, its origin
        // adds the name.
        let node = if matches!(self.sink, Destination::Stderr) && node == name::own() { "" } else { node };
        let mut state = self.state.lock();
        for line in text.lines() {
            self.show(&mut state, node, kind, format!("{NOTE}{line}").as_bytes());
        }
    }

    /// Shows the unfinished line of `node`, whose output has ended.
    pub(crate) fn flush_node(&self, node: &str) {
        let mut state = self.state.lock();
        if let Some(line) = state.partial.remove(node) {
            self.show(&mut state, node, LineKind::Output, &line);
        }
    }

    pub(crate) fn mute(&self, is_muted: bool) {
        self.state.lock().is_muted = is_muted;
    }

    pub(crate) fn is_live(&self) -> bool {
        matches!(self.sink, Destination::Show(_))
    }

    /// Returns the memory used by unfinished lines, in bytes.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn unfinished(&self) -> usize {
        self.state.lock().partial.values().map(Vec::capacity).sum()
    }

    fn show(&self, state: &mut ConsoleState, node: &str, kind: LineKind, line: &[u8]) {
        match &self.sink {
            Destination::Stderr => {
                let between: &[u8] = if node.is_empty() { b"" } else { b" | " };
                let shown = [node.as_bytes(), between, line, b"\n"].concat();
                // The write fails if standard error is closed, in which case there is nowhere to show the line.
                let _ = std::io::stderr().lock().write_all(&shown);
            }
            Destination::Show(_) | Destination::Log => {
                let text = String::from_utf8_lossy(line).into_owned();
                let is_shown = self.is_live() && !state.is_muted;
                let line = Line { at: self.since.elapsed(), node: node.to_owned(), text, is_shown, kind };
                if is_shown && let Destination::Show(show) = &self.sink {
                    show(state.labels.get(node).cloned(), format!("{node} | {}", line.text));
                }
                let bytes = line.bytes() + OVERHEAD;
                state.log.push(line, bytes);
            }
        }
    }
}

// Methods for a test's console, whose log goes into the test's report.
impl Transcript {
    pub(crate) fn of_test(show: Option<Show>) -> Self {
        Self { sink: show.map_or(Destination::Log, Destination::Show), ..Self::limited(LONGEST, KEPT) }
    }

    pub(crate) fn flush(&self) {
        let mut state = self.state.lock();
        for (node, line) in std::mem::take(&mut state.partial) {
            self.show(&mut state, &node, LineKind::Output, &line);
        }
    }

    pub(crate) fn since(&self) -> Instant {
        self.since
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

    /// Returns this console's logged lines, followed by the lines that `others` have logged since this console was
    /// created. If `last` is true, also empties this console's log.
    pub(crate) fn kept_with<'a>(&self, others: impl IntoIterator<Item = &'a Self>, last: bool) -> Vec<Line> {
        let taken = last.then(|| self.state.lock().log.take());
        let mut lines = taken.map_or_else(|| self.kept(), |(lines, dropped)| self.with_dropped(lines, dropped));
        for other in others {
            let begun = self.since.saturating_duration_since(other.since);
            let later = other.kept().into_iter().filter(|line| line.at >= begun);
            lines.extend(later.map(|line| Line { at: line.at.saturating_sub(begun), ..line }));
        }
        lines
    }
}
