//! The transcript of a scope: the output of all its peers in its common order, with the origin's
//! notes.
//!
//! It keeps references into the journals of the peers, and makes the lines when a report asks for
//! them. The reads of output and the notes are the entries of a bounded `log`, in which each node
//! has a share. A report has the entries of each node turned into lines by `replay`.

mod log;
mod replay;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::node_id::NodeId;
use peer_base::text::{own_name, secrets};
use peer_base::util::mutex::Mutex;
use peer_base::util::sort;
use peer_node::node::extension::CONSOLE_PREFIX;
use peer_report::facts::labels::Labels;
use peer_report::facts::line::{Line, LineKind};

use self::log::{TranscriptContent, TranscriptEntry, TranscriptLog};
use super::excerpt::JournalExcerpt;
use super::line_splitter::{self, LineSplitter};

/// A callback that displays a console line immediately, and must not block.
pub type LiveOutputSink = Arc<dyn Fn(LiveLine) + Send + Sync>;

/// A console line that is displayed as it arrives.
#[derive(Debug)]
pub struct LiveLine {
    /// The name of the node, or an empty string if the line belongs to no node.
    pub node: String,
    /// What reports call the node, unless they use its name.
    pub label: Option<String>,
    /// The line without its line break.
    pub text: String,
}

/// The memory limit, in bytes, for the lines of a report.
const MAX_LOG_BYTES: usize = 16 << 20;
/// The maximum line length, in bytes. Longer lines are split into pieces of this size.
const MAX_LINE_BYTES: usize = 64 << 10;

pub(crate) struct Transcript {
    started_at: Instant,
    state: Mutex<TranscriptState>,
    destination: TranscriptDestination,
}

enum TranscriptDestination {
    /// Standard error of this program. Nothing is logged.
    Stderr,
    /// A callback, for a test that displays its output live, and the log.
    Live(LiveOutputSink),
    /// Only the log, which the report of a failed test shows.
    Log,
}

struct TranscriptState {
    /// Makes the lines that are displayed at once.
    live_splitters: NodeLineSplitters,
    labels: Labels,
    log: TranscriptLog,
    /// Whether lines only go into the log, although the transcript is live.
    is_muted: bool,
}

/// The incomplete lines of each node.
struct NodeLineSplitters {
    by_node: HashMap<String, LineSplitter>,
    max_line_bytes: usize,
}

impl NodeLineSplitters {
    fn new(max_line_bytes: usize) -> Self {
        Self {
            by_node: HashMap::new(),
            max_line_bytes,
        }
    }

    /// Calls `emit` with the text of each line that `content` completes. `bytes` is its output.
    fn push(
        &mut self,
        node: &str,
        content: &TranscriptContent,
        bytes: &[u8],
        emit: &mut dyn FnMut(&[u8]),
    ) {
        match content {
            TranscriptContent::Output(excerpt) => {
                let splitter = self.for_node(node);
                splitter.push(excerpt.source, Duration::ZERO, bytes, &mut |line, _| {
                    emit(line.strip_suffix(b"\n").unwrap_or(&line));
                });
            }
            TranscriptContent::End => {
                if let Some(mut splitter) = self.by_node.remove(node) {
                    for line in splitter.finish() {
                        emit(line.bytes());
                    }
                }
            }
            TranscriptContent::OriginLine(_, text) => emit(text.as_bytes()),
        }
    }

    fn for_node(&mut self, node: &str) -> &mut LineSplitter {
        self.by_node
            .entry(node.to_owned())
            .or_insert_with(|| LineSplitter::new(self.max_line_bytes))
    }
}

impl Transcript {
    /// Creates the transcript for peers that are started outside a test, which prints each line.
    pub(crate) fn for_program() -> Self {
        Self {
            destination: TranscriptDestination::Stderr,
            ..Self::for_test(None)
        }
    }

    pub(crate) fn for_test(show: Option<LiveOutputSink>) -> Self {
        Self::with_limits(show, MAX_LINE_BYTES, MAX_LOG_BYTES)
    }

    /// Creates a transcript that splits lines after `max_line_bytes`, and gives a report up to
    /// `max_log_bytes`.
    pub(crate) fn with_limits(
        show: Option<LiveOutputSink>,
        max_line_bytes: usize,
        max_log_bytes: usize,
    ) -> Self {
        let state = Mutex::new(TranscriptState {
            live_splitters: NodeLineSplitters::new(max_line_bytes),
            labels: Labels::default(),
            log: TranscriptLog::new(max_log_bytes, max_line_bytes),
            is_muted: false,
        });
        Self {
            started_at: Instant::now(),
            state,
            destination: show.map_or(TranscriptDestination::Log, TranscriptDestination::Live),
        }
    }

    /// Gives a peer its label. Outside a test, peers go by their names.
    pub(crate) fn label_peer(&self, id: &NodeId, nickname: &str) {
        if !matches!(self.destination, TranscriptDestination::Stderr) {
            self.state.lock().labels.add(id, nickname);
        }
    }

    pub(crate) fn add_labels(&self, labels: &Labels) {
        self.state.lock().labels.extend(labels);
    }

    pub(crate) fn labels(&self) -> Labels {
        self.state.lock().labels.clone()
    }

    /// Appends output from `node`, and shows each line that is now complete.
    pub(crate) fn add_output(&self, node: &str, bytes: &[u8], excerpt: JournalExcerpt) {
        self.add_entry(
            &mut self.state.lock(),
            node,
            TranscriptContent::Output(excerpt),
            bytes,
        );
    }

    pub(crate) fn add_note(&self, node: &str, text: &str) {
        self.add_origin_lines(node, LineKind::Note, text);
    }

    pub(crate) fn add_fault(&self, node: &str, text: &str) {
        self.add_origin_lines(node, LineKind::Fault, text);
    }

    fn add_origin_lines(&self, node: &str, kind: LineKind, text: &str) {
        // Do not prefix a note with this process's own name on standard error. If this process is a
        // node, its origin adds the name.
        let omits_name = matches!(self.destination, TranscriptDestination::Stderr)
            && node == own_name::own_full_name();
        let node = if omits_name { "" } else { node };

        let mut state = self.state.lock();
        for line in text.lines() {
            let content = TranscriptContent::OriginLine(kind, format!("{CONSOLE_PREFIX}{line}"));
            self.add_entry(&mut state, node, content, &[]);
        }
    }

    /// Shows the unfinished line of `node`, whose output has ended.
    pub(crate) fn flush_node(&self, node: &str) {
        self.add_entry(&mut self.state.lock(), node, TranscriptContent::End, &[]);
    }

    /// Shows the unfinished lines of all nodes.
    pub(crate) fn flush(&self) {
        let mut state = self.state.lock();
        let mut nodes = state.log.nodes_with_open_output();
        // A transcript that logs nothing knows its nodes only by their splitters.
        nodes.extend(state.live_splitters.by_node.keys().cloned());

        for node in nodes {
            self.add_entry(&mut state, &node, TranscriptContent::End, &[]);
        }
    }

    pub(crate) fn set_muted(&self, is_muted: bool) {
        self.state.lock().is_muted = is_muted;
    }

    pub(crate) fn is_live(&self) -> bool {
        matches!(self.destination, TranscriptDestination::Live(_))
    }

    pub(crate) fn started_at(&self) -> Instant {
        self.started_at
    }

    /// Returns the memory used by unfinished lines, in bytes.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn partial_line_bytes(&self) -> usize {
        self.state
            .lock()
            .live_splitters
            .by_node
            .values()
            .map(LineSplitter::capacity)
            .sum()
    }

    /// Displays and logs `content`, as the destination requires. `bytes` is its output, if any.
    fn add_entry(
        &self,
        state: &mut TranscriptState,
        node: &str,
        content: TranscriptContent,
        bytes: &[u8],
    ) {
        let at = self.started_at.elapsed();
        let is_shown = self.is_live() && !state.is_muted;

        let splitters = &mut state.live_splitters;
        match &self.destination {
            TranscriptDestination::Stderr => {
                splitters.push(node, &content, bytes, &mut |line| {
                    print_to_stderr(node, line);
                });
                return;
            }
            TranscriptDestination::Live(show) => {
                // Split even while muted, to keep track of the incomplete lines.
                splitters.push(node, &content, bytes, &mut |line| {
                    if is_shown {
                        show(LiveLine {
                            node: node.to_owned(),
                            label: state.labels.get(node).map(str::to_owned),
                            text: String::from_utf8_lossy(line).into_owned(),
                        });
                    }
                });
            }
            TranscriptDestination::Log => {}
        }

        let (line_count, text_bytes) = match &content {
            TranscriptContent::OriginLine(_, text) => (1, text.len()),
            _ => (line_splitter::count_line_breaks(bytes), bytes.len()),
        };
        state.log.push(TranscriptEntry {
            at,
            node: node.to_owned(),
            is_shown,
            content,
            line_count,
            text_bytes,
            is_unfinished: bytes.last().is_some_and(|byte| *byte != b'\n'),
        });
    }

    /// Releases the journals. Call it when the scope forgets its peers, because the log may last
    /// until the process exits.
    pub(crate) fn detach(&self) {
        self.state.lock().log.detach();
    }

    /// The logged lines, oldest first. They include the lines that are still unfinished.
    pub(crate) fn logged_lines(&self) -> Vec<Line> {
        self.read_lines(Duration::ZERO, LogAccess::Copy, usize::MAX)
    }

    /// Returns the logged lines, followed by the lines that `others` have logged since this
    /// transcript was created. Of this transcript, only the newest `min_lines` lines of each node
    /// are certain to be included. `access` does not apply to `others`.
    pub(crate) fn logged_lines_with<'a>(
        &self,
        others: impl IntoIterator<Item = &'a Self>,
        access: LogAccess,
        min_lines: usize,
    ) -> Vec<Line> {
        let mut lines = self.read_lines(Duration::ZERO, access, min_lines);

        for other in others {
            let since = self.started_at.saturating_duration_since(other.started_at);
            lines.extend(other.read_lines(since, LogAccess::Copy, usize::MAX));
        }
        lines
    }

    /// Makes the lines from the time `since` on, and counts their times from there. May leave out
    /// all but the newest `min_lines` lines of each node. `since` counts from the start of this
    /// transcript.
    fn read_lines(&self, since: Duration, access: LogAccess, min_lines: usize) -> Vec<Line> {
        let mut state = self.state.lock();
        let max_line_bytes = state.live_splitters.max_line_bytes;
        let node_logs = match access {
            LogAccess::Copy => state.log.copy(),
            LogAccess::Take => state.log.take(),
        };
        drop(state);

        let mut lines = Vec::new();
        for node_log in node_logs {
            lines.extend(replay::make_lines(node_log, max_line_bytes, min_lines));
        }

        lines.retain(|line| line.at >= since);
        for line in &mut lines {
            line.at -= since;
            if matches!(line.kind, LineKind::Gap(_)) {
                line.is_shown = self.is_live();
            }
        }
        // The sort is stable, so the lines of one read keep their order.
        sort::by_key(&mut lines, |line| line.at);
        lines
    }
}

/// Whether reading the log leaves its entries in place.
#[derive(Clone, Copy)]
pub(crate) enum LogAccess {
    Copy,
    Take,
}

fn print_to_stderr(node: &str, line: &[u8]) {
    // A node masks no secrets, because a test reads its output and masks that only for the report.
    let line = if peer_node::node::is_node() {
        line.into()
    } else {
        secrets::known().mask_bytes(line)
    };

    let separator: &[u8] = if node.is_empty() { b"" } else { b" | " };
    // The write fails if standard error is closed, in which case there is nowhere to show the line.
    let _ = std::io::stderr()
        .lock()
        .write_all(&[node.as_bytes(), separator, &line, b"\n"].concat());
}
