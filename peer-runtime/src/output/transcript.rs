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
use peer_node::node::extension::NOTE;
use peer_report::facts::line::{Line, LineKind};

use super::excerpt::Excerpt;
use super::journal::Source;
use super::lines::{self, Splitter};
use crate::util::bounded_log::BoundedLog;

#[cfg(test)]
mod tests;

/// A callback that displays a console line immediately, and must not block. Its arguments are the
/// node's label and the line.
pub type Show = Arc<dyn Fn(Option<Arc<str>>, String) + Send + Sync>;

/// The memory limit, in bytes, for the lines of a report. A read without a line break costs as much
/// as a line.
const KEPT: usize = 16 << 20;
/// The memory overhead of such a line: its structure, plus the allocator's overhead for two
/// strings.
const OVERHEAD: usize = size_of::<Line>() + 32;
/// The maximum line length, in bytes. Longer lines are split into pieces of this size.
const LONGEST: usize = 64 << 10;

pub(crate) struct Transcript {
    since: Instant,
    state: Mutex<TranscriptState>,
    destination: Destination,
}

enum Destination {
    /// Standard error of this program. Nothing is logged.
    Stderr,
    /// A callback, for a test that displays its output live, and the log.
    Show(Show),
    /// Only the log, which the report of a failed test shows.
    Log,
}

struct TranscriptState {
    /// Makes the lines that are displayed at once.
    live: Splitters,
    /// The label of each node that has one.
    labels: HashMap<String, Arc<str>>,
    log: BoundedLog<Logged>,
    /// How many lines the log has received, including those that it has dropped.
    lines: usize,
    /// Whether lines only go into the log, although the transcript is live.
    is_muted: bool,
}

#[derive(Clone)]
struct Logged {
    at: Duration,
    node: String,
    is_shown: bool,
    content: Content,
    /// The number of lines that `content` completes.
    lines: usize,
    /// Whether `content` ends within a line.
    is_unfinished: bool,
}

#[derive(Clone)]
enum Content {
    Output(Excerpt),
    /// The output of the node has ended, so its incomplete line counts as a line.
    End,
    /// The output of all nodes has ended.
    EndOfAll,
    /// One line of the origin.
    Remark(LineKind, String),
}

/// The incomplete lines of each node.
struct Splitters {
    of_nodes: HashMap<String, Splitter>,
    longest: usize,
}

impl Splitters {
    fn new(longest: usize) -> Self {
        Self {
            of_nodes: HashMap::new(),
            longest,
        }
    }

    /// Calls `found` with the node, the kind and the text of each line that `content` completes.
    /// `bytes` is its output.
    fn push(
        &mut self,
        node: &str,
        content: &Content,
        bytes: &[u8],
        found: &mut dyn FnMut(&str, LineKind, &[u8]),
    ) {
        let mut finish = |(node, mut splitter): (String, Splitter)| {
            splitter
                .finish()
                .for_each(|line| found(&node, LineKind::Output, line.bytes()));
        };
        match content {
            Content::End => self
                .of_nodes
                .remove_entry(node)
                .into_iter()
                .for_each(&mut finish),
            Content::EndOfAll => self.of_nodes.drain().for_each(&mut finish),
            Content::Remark(kind, text) => found(node, *kind, text.as_bytes()),
            Content::Output(stored) => {
                self.of(node)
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

    fn of(&mut self, node: &str) -> &mut Splitter {
        self.of_nodes
            .entry(node.to_owned())
            .or_insert_with(|| Splitter::new(self.longest))
    }
}

impl Transcript {
    pub(crate) fn of_program() -> Self {
        Self {
            destination: Destination::Stderr,
            ..Self::of_test(None)
        }
    }

    pub(crate) fn of_test(show: Option<Show>) -> Self {
        Self::limited(show, LONGEST, KEPT)
    }

    /// Creates a transcript that splits lines after `longest` bytes, and gives a report up to
    /// `kept` bytes.
    pub(crate) fn limited(show: Option<Show>, longest: usize, kept: usize) -> Self {
        let (live, log) = (Splitters::new(longest), BoundedLog::new(kept));
        let state = Mutex::new(TranscriptState {
            live,
            labels: HashMap::new(),
            log,
            lines: 0,
            is_muted: false,
        });
        Self {
            since: Instant::now(),
            state,
            destination: show.map_or(Destination::Log, Destination::Show),
        }
    }

    pub(crate) fn label(&self, node: &str, label: &Arc<str>) {
        self.state
            .lock()
            .labels
            .insert(node.to_owned(), Arc::clone(label));
    }

    /// Appends output from `node`, and shows each line that is now complete.
    pub(crate) fn printed(&self, node: &str, bytes: &[u8], stored: Excerpt) {
        self.add(&mut self.state.lock(), node, Content::Output(stored), bytes);
    }

    pub(crate) fn note(&self, node: &str, text: &str) {
        self.remark(node, LineKind::Note, text);
    }

    pub(crate) fn fault(&self, node: &str, text: &str) {
        self.remark(node, LineKind::Fault, text);
    }

    fn remark(&self, node: &str, kind: LineKind, text: &str) {
        // Do not prefix a note with this process's own name on standard error. If this process is a
        // node, its origin adds the name.
        let node = if matches!(self.destination, Destination::Stderr) && node == name::own() {
            ""
        } else {
            node
        };
        let mut state = self.state.lock();
        for line in text.lines() {
            self.add(
                &mut state,
                node,
                Content::Remark(kind, format!("{NOTE}{line}")),
                &[],
            );
        }
    }

    /// Shows the unfinished line of `node`, whose output has ended.
    pub(crate) fn flush_node(&self, node: &str) {
        self.add(&mut self.state.lock(), node, Content::End, &[]);
    }

    pub(crate) fn flush(&self) {
        self.add(&mut self.state.lock(), "", Content::EndOfAll, &[]);
    }

    pub(crate) fn mute(&self, is_muted: bool) {
        self.state.lock().is_muted = is_muted;
    }

    pub(crate) fn is_live(&self) -> bool {
        matches!(self.destination, Destination::Show(_))
    }

    pub(crate) fn since(&self) -> Instant {
        self.since
    }

    /// Returns the memory used by unfinished lines, in bytes.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn unfinished(&self) -> usize {
        self.state
            .lock()
            .live
            .of_nodes
            .values()
            .map(Splitter::capacity)
            .sum()
    }

    fn add(&self, state: &mut TranscriptState, node: &str, content: Content, bytes: &[u8]) {
        let (at, is_shown) = (self.since.elapsed(), self.is_live() && !state.is_muted);
        match &self.destination {
            Destination::Stderr => {
                return state
                    .live
                    .push(node, &content, bytes, &mut |node, _, line| {
                        print(node, line)
                    });
            }
            Destination::Show(show) => {
                state
                    .live
                    .push(node, &content, bytes, &mut |node, _, line| {
                        if is_shown {
                            show(
                                state.labels.get(node).cloned(),
                                format!("{node} | {}", String::from_utf8_lossy(line)),
                            );
                        }
                    })
            }
            Destination::Log => {}
        }
        let (lines, text) = match &content {
            Content::Remark(_, text) => (1, text.len()),
            _ => (lines::count(bytes), bytes.len()),
        };
        state.lines += lines;
        let size = text + lines.max(1) * (OVERHEAD + node.len());
        let is_unfinished = bytes.last().is_some_and(|byte| *byte != b'\n');
        state.log.push(
            Logged {
                at,
                node: node.to_owned(),
                is_shown,
                content,
                lines,
                is_unfinished,
            },
            size,
        );
    }

    /// Releases the journals. Call it when the scope forgets its peers, because the log may last
    /// until the process exits.
    pub(crate) fn detach(&self) {
        for logged in self.state.lock().log.iter_mut() {
            if let Content::Output(stored) = &mut logged.content {
                stored.detach();
            }
        }
    }

    /// The logged lines, oldest first.
    pub(crate) fn kept(&self) -> Vec<Line> {
        self.read(Duration::ZERO, false, usize::MAX)
    }

    /// Returns the logged lines, followed by the lines that `others` have logged since this
    /// transcript was created. If `last` is true, also empties the log. Only the `newest` own lines
    /// are certain to be included.
    pub(crate) fn kept_with<'a>(
        &self,
        others: impl IntoIterator<Item = &'a Self>,
        last: bool,
        newest: usize,
    ) -> Vec<Line> {
        let mut lines = self.read(Duration::ZERO, last, newest);
        for other in others {
            lines.extend(other.read(
                self.since.saturating_duration_since(other.since),
                false,
                usize::MAX,
            ));
        }
        lines
    }

    /// Makes the lines since the time `begun`, and counts their times from there.
    fn read(&self, begun: Duration, last: bool, newest: usize) -> Vec<Line> {
        let mut state = self.state.lock();
        let (mut splitters, mut dropped) = (Splitters::new(state.live.longest), state.lines);
        let mut has_gap = state.log.dropped() > 0;
        let mut log: Vec<_> = if last {
            state.log.take().0
        } else {
            state.log.iter().cloned().collect()
        };
        if last {
            state.lines = 0;
        }
        drop(state);
        let mut behind = 0;
        let is_enough = |logged: &Logged| {
            behind += logged.lines;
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
        for Logged {
            at,
            node,
            is_shown,
            content,
            lines,
            ..
        } in log
        {
            let mut bytes = Vec::new();
            if let Content::Output(stored) = &content {
                let Some(read) = stored.read() else {
                    splitters.of_nodes.remove(&node);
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
                    splitters.of(&node).is_cut[stored.source as usize] = true;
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
            .unwrap_or(self.since.elapsed())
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
fn oldest_unfinished(log: &[Logged]) -> Option<usize> {
    let mut unfinished = Vec::<(usize, (&str, Source))>::new();
    for (
        at,
        Logged {
            node,
            content,
            lines,
            is_unfinished,
            ..
        },
    ) in log.iter().enumerate()
    {
        match content {
            Content::Output(stored) => {
                let stream = (&**node, stored.source);
                unfinished.retain(|(_, other)| *other != stream || *lines == 0);
                if *is_unfinished && unfinished.iter().all(|(_, other)| *other != stream) {
                    unfinished.push((at, stream));
                }
            }
            Content::End => unfinished.retain(|(_, (other, _))| other != node),
            Content::EndOfAll => unfinished.clear(),
            Content::Remark(..) => {}
        }
    }
    unfinished.first().map(|(at, _)| *at)
}

fn print(node: &str, line: &[u8]) {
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
