//! The transcript of a scope: the output of all its peers in its common order, with the origin's
//! notes.
//!
//! It keeps references into the journals of the peers, and makes the lines when a report asks for
//! them.

use std::collections::{HashMap, HashSet};
use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::text::secrets;
use peer_base::util::mutex::Mutex;
use peer_base::util::name;
use peer_node::node::extension::CONSOLE_PREFIX;
use peer_report::facts::line::{Line, LineKind};

use super::excerpt::JournalExcerpt;
use super::journal::OutputSource;
use super::line_splitter::{self, LineSplitter};
use crate::util::bounded_log::BoundedLog;

#[cfg(test)]
mod tests;

/// A callback that displays a console line immediately, and must not block. Its arguments are the
/// node's label and the line.
pub type LiveOutputSink = Arc<dyn Fn(Option<Arc<str>>, String) + Send + Sync>;

/// The memory limit, in bytes, for the lines of a report. A read without a line break costs as much
/// as a line.
const MAX_LOG_BYTES: usize = 16 << 20;
/// The memory overhead of such a line: its structure, plus the allocator's overhead for two
/// strings.
const LINE_OVERHEAD_BYTES: usize = size_of::<Line>() + 32;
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
    /// The label of each node that has one.
    labels: HashMap<String, Arc<str>>,
    log: BoundedLog<TranscriptEntry>,
    /// How many lines the log has received, including those that it has dropped.
    total_lines: usize,
    /// Whether lines only go into the log, although the transcript is live.
    is_muted: bool,
}

#[derive(Clone)]
struct TranscriptEntry {
    at: Duration,
    node: String,
    is_shown: bool,
    content: TranscriptContent,
    /// The number of lines that `content` completes.
    line_count: usize,
    /// Whether `content` ends within a line.
    is_unfinished: bool,
}

#[derive(Clone)]
enum TranscriptContent {
    Output(JournalExcerpt),
    /// The output of the node has ended, so its incomplete line counts as a line.
    End,
    /// The output of all nodes has ended.
    EndOfAll,
    /// One line of the origin.
    OriginLine(LineKind, String),
}

/// The incomplete lines of each node.
struct NodeLineSplitters {
    by_node: HashMap<String, LineSplitter>,
    max_line_bytes: usize,
}

impl NodeLineSplitters {
    fn new(longest: usize) -> Self {
        Self {
            by_node: HashMap::new(),
            max_line_bytes: longest,
        }
    }

    /// Calls `found` with the node, the kind and the text of each line that `content` completes.
    /// `bytes` is its output.
    fn push(
        &mut self,
        node: &str,
        content: &TranscriptContent,
        bytes: &[u8],
        found: &mut dyn FnMut(&str, LineKind, &[u8]),
    ) {
        let mut finish = |(node, mut splitter): (String, LineSplitter)| {
            splitter
                .finish()
                .for_each(|line| found(&node, LineKind::Output, line.bytes()));
        };
        match content {
            TranscriptContent::End => self
                .by_node
                .remove_entry(node)
                .into_iter()
                .for_each(&mut finish),
            TranscriptContent::EndOfAll => self.by_node.drain().for_each(&mut finish),
            TranscriptContent::OriginLine(kind, text) => found(node, *kind, text.as_bytes()),
            TranscriptContent::Output(stored) => {
                self.for_node(node)
                    .push(stored.source, Duration::ZERO, bytes, &mut |line, _| {
                        found(
                            node,
                            LineKind::Output,
                            line.strip_suffix(b"\n").unwrap_or(&line),
                        );
                    })
            }
        }
    }

    fn for_node(&mut self, node: &str) -> &mut LineSplitter {
        self.by_node
            .entry(node.to_owned())
            .or_insert_with(|| LineSplitter::new(self.max_line_bytes))
    }
}

impl Transcript {
    pub(crate) fn for_program() -> Self {
        Self {
            destination: TranscriptDestination::Stderr,
            ..Self::for_test(None)
        }
    }

    pub(crate) fn for_test(show: Option<LiveOutputSink>) -> Self {
        Self::with_limits(show, MAX_LINE_BYTES, MAX_LOG_BYTES)
    }

    /// Creates a transcript that splits lines after `longest` bytes, and gives a report up to
    /// `kept` bytes.
    pub(crate) fn with_limits(show: Option<LiveOutputSink>, longest: usize, kept: usize) -> Self {
        let (live, log) = (NodeLineSplitters::new(longest), BoundedLog::new(kept));
        let state = Mutex::new(TranscriptState {
            live_splitters: live,
            labels: HashMap::new(),
            log,
            total_lines: 0,
            is_muted: false,
        });
        Self {
            started_at: Instant::now(),
            state,
            destination: show.map_or(TranscriptDestination::Log, TranscriptDestination::Live),
        }
    }

    pub(crate) fn set_label(&self, node: &str, label: &Arc<str>) {
        self.state
            .lock()
            .labels
            .insert(node.to_owned(), Arc::clone(label));
    }

    /// Appends output from `node`, and shows each line that is now complete.
    pub(crate) fn add_output(&self, node: &str, bytes: &[u8], stored: JournalExcerpt) {
        self.add_entry(
            &mut self.state.lock(),
            node,
            TranscriptContent::Output(stored),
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
        let node = if matches!(self.destination, TranscriptDestination::Stderr)
            && node == name::own_full_name()
        {
            ""
        } else {
            node
        };
        let mut state = self.state.lock();
        for line in text.lines() {
            self.add_entry(
                &mut state,
                node,
                TranscriptContent::OriginLine(kind, format!("{CONSOLE_PREFIX}{line}")),
                &[],
            );
        }
    }

    /// Shows the unfinished line of `node`, whose output has ended.
    pub(crate) fn flush_node(&self, node: &str) {
        self.add_entry(&mut self.state.lock(), node, TranscriptContent::End, &[]);
    }

    pub(crate) fn flush(&self) {
        self.add_entry(&mut self.state.lock(), "", TranscriptContent::EndOfAll, &[]);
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

    fn add_entry(
        &self,
        state: &mut TranscriptState,
        node: &str,
        content: TranscriptContent,
        bytes: &[u8],
    ) {
        let (at, is_shown) = (self.started_at.elapsed(), self.is_live() && !state.is_muted);
        match &self.destination {
            TranscriptDestination::Stderr => {
                return state
                    .live_splitters
                    .push(node, &content, bytes, &mut |node, _, line| {
                        print_to_stderr(node, line)
                    });
            }
            TranscriptDestination::Live(show) => {
                state
                    .live_splitters
                    .push(node, &content, bytes, &mut |node, _, line| {
                        if is_shown {
                            show(
                                state.labels.get(node).cloned(),
                                format!("{node} | {}", String::from_utf8_lossy(line)),
                            );
                        }
                    })
            }
            TranscriptDestination::Log => {}
        }
        let (lines, text) = match &content {
            TranscriptContent::OriginLine(_, text) => (1, text.len()),
            _ => (line_splitter::count_line_breaks(bytes), bytes.len()),
        };
        state.total_lines += lines;
        let size = text + lines.max(1) * (LINE_OVERHEAD_BYTES + node.len());
        let is_unfinished = bytes.last().is_some_and(|byte| *byte != b'\n');
        state.log.push(
            TranscriptEntry {
                at,
                node: node.to_owned(),
                is_shown,
                content,
                line_count: lines,
                is_unfinished,
            },
            size,
        );
    }

    /// Releases the journals. Call it when the scope forgets its peers, because the log may last
    /// until the process exits.
    pub(crate) fn detach(&self) {
        for logged in self.state.lock().log.iter_mut() {
            if let TranscriptContent::Output(stored) = &mut logged.content {
                stored.detach();
            }
        }
    }

    /// The logged lines, oldest first.
    pub(crate) fn logged_lines(&self) -> Vec<Line> {
        self.read_lines(Duration::ZERO, false, usize::MAX)
    }

    /// Returns the logged lines, followed by the lines that `others` have logged since this
    /// transcript was created. If `last` is true, also empties the log. Only the `newest` own lines
    /// are certain to be included.
    pub(crate) fn logged_lines_with<'a>(
        &self,
        others: impl IntoIterator<Item = &'a Self>,
        last: bool,
        newest: usize,
    ) -> Vec<Line> {
        let mut lines = self.read_lines(Duration::ZERO, last, newest);
        for other in others {
            lines.extend(other.read_lines(
                self.started_at.saturating_duration_since(other.started_at),
                false,
                usize::MAX,
            ));
        }
        lines
    }

    /// Makes the lines since the time `begun`, and counts their times from there.
    fn read_lines(&self, begun: Duration, last: bool, newest: usize) -> Vec<Line> {
        let mut state = self.state.lock();
        let (mut splitters, mut dropped) = (
            NodeLineSplitters::new(state.live_splitters.max_line_bytes),
            state.total_lines,
        );
        let mut has_gap = state.log.dropped() > 0;
        let mut log: Vec<_> = if last {
            state.log.take().0
        } else {
            state.log.iter().cloned().collect()
        };
        if last {
            state.total_lines = 0;
        }
        drop(state);
        let mut behind = 0;
        let is_enough = |logged: &TranscriptEntry| {
            behind += logged.line_count;
            behind > newest
        };
        let first = log
            .iter()
            .rposition(is_enough)
            .map_or(0, |at| oldest_unfinished(&log[..=at]).unwrap_or(at));
        has_gap |= log.drain(..first).count() > 0;
        // The streams that have been read without a gap.
        let mut followed = HashSet::new();
        // The gap is the time of the first entry behind the last missing one.
        let (mut all, mut gap) = (Vec::new(), None);
        for TranscriptEntry {
            at,
            node,
            is_shown,
            content,
            line_count: lines,
            ..
        } in log
        {
            let mut bytes = Vec::new();
            if let TranscriptContent::Output(stored) = &content {
                let Some(read) = stored.read() else {
                    splitters.by_node.remove(&node);
                    followed.remove(&(node, stored.source));
                    (has_gap, gap) = (true, None);
                    continue;
                };
                bytes = read;
                // Leave out the rest of a line whose beginning is gone, unless that line fills the
                // whole read.
                if followed.insert((node.clone(), stored.source))
                    && has_gap
                    && stored.is_within_line
                    && lines > 0
                {
                    splitters.for_node(&node).is_start_lost[stored.source as usize] = true;
                    dropped += 1;
                }
            }
            dropped -= lines;
            gap.get_or_insert(at);
            splitters.push(&node, &content, &bytes, &mut |node, kind, text| {
                if let Some(at) = at.checked_sub(begun) {
                    all.push(Line {
                        at,
                        node: node.to_owned(),
                        text: String::from_utf8_lossy(text).into_owned(),
                        is_shown,
                        kind,
                    });
                }
            });
        }
        if let Some(at) = gap
            .unwrap_or(self.started_at.elapsed())
            .checked_sub(begun)
            .filter(|_| has_gap)
        {
            let text = match dropped {
                0 => "(earlier output was dropped)".to_owned(),
                _ => format!("({dropped} earlier lines were dropped)"),
            };
            let note = Line {
                at,
                node: String::new(),
                text,
                is_shown: self.is_live(),
                kind: LineKind::Gap(dropped),
            };
            all.insert(all.partition_point(|line| line.at < at), note);
        }
        all
    }
}

/// Returns the index of the entry that begins the oldest line which is unfinished at the end of
/// `log`.
fn oldest_unfinished(log: &[TranscriptEntry]) -> Option<usize> {
    let mut unfinished = Vec::<(usize, (&str, OutputSource))>::new();
    for (
        at,
        TranscriptEntry {
            node,
            content,
            line_count: lines,
            is_unfinished,
            ..
        },
    ) in log.iter().enumerate()
    {
        match content {
            TranscriptContent::Output(stored) => {
                let stream = (&**node, stored.source);
                unfinished.retain(|(_, other)| *other != stream || *lines == 0);
                if *is_unfinished && unfinished.iter().all(|(_, other)| *other != stream) {
                    unfinished.push((at, stream));
                }
            }
            TranscriptContent::End => unfinished.retain(|(_, (other, _))| other != node),
            TranscriptContent::EndOfAll => unfinished.clear(),
            TranscriptContent::OriginLine(..) => {}
        }
    }
    unfinished.first().map(|(at, _)| *at)
}

fn print_to_stderr(node: &str, line: &[u8]) {
    // A test reads the output of a node, and masks it only for its report.
    let line = if peer_node::node::is_node() {
        line.into()
    } else {
        secrets::known().mask_bytes(line)
    };
    let between: &[u8] = if node.is_empty() { b"" } else { b" | " };
    // The write fails if standard error is closed, in which case there is nowhere to show the line.
    let _ = std::io::stderr()
        .lock()
        .write_all(&[node.as_bytes(), between, &line, b"\n"].concat());
}
