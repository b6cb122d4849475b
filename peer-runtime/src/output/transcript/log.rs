//! The entries of a transcript, up to a limit that all nodes share fairly.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peer_report::facts::line::{Line, LineKind};
use peer_report::fair_log::{FairLog, NodeEntry};

use crate::output::excerpt::JournalExcerpt;

/// The memory overhead of a line of a report: its structure, plus the allocator's overhead for two
/// strings.
const LINE_OVERHEAD_BYTES: usize = size_of::<Line>() + 32;

#[derive(Clone)]
pub(super) struct TranscriptEntry {
    pub(super) at: Duration,
    pub(super) node: String,
    /// Whether the lines were displayed live.
    pub(super) is_shown: bool,
    pub(super) content: TranscriptContent,
    /// The number of lines that `content` completes.
    pub(super) line_count: usize,
    /// The length of `content`.
    pub(super) text_bytes: usize,
    /// Whether `content` ends within a line.
    pub(super) is_unfinished: bool,
}

#[derive(Clone)]
pub(super) enum TranscriptContent {
    Output(JournalExcerpt),
    /// The output of the node has ended, so its incomplete line counts as a line.
    End,
    /// One line of the origin.
    OriginLine(LineKind, String),
}

impl NodeEntry for TranscriptEntry {
    fn node(&self) -> &str {
        &self.node
    }
}

impl TranscriptEntry {
    /// The memory that the entry will need as lines of a report.
    fn report_bytes(&self) -> usize {
        self.text_bytes + self.line_count.max(1) * (LINE_OVERHEAD_BYTES + self.node.len())
    }

    /// Whether this is output without a line break.
    fn is_fragment(&self) -> bool {
        self.is_unfinished && self.line_count == 0
    }

    /// Appends the fragment `next` to this fragment, if it continues it. Returns whether it did.
    /// The extended fragment has the time of `next`.
    fn try_extend(&mut self, next: &Self) -> bool {
        let (TranscriptContent::Output(excerpt), TranscriptContent::Output(next_excerpt)) =
            (&mut self.content, &next.content)
        else {
            return false;
        };
        if !next.is_fragment() || next.is_shown != self.is_shown {
            return false;
        }

        let is_extended = excerpt.try_extend(next_excerpt);
        if is_extended {
            self.at = next.at;
            self.text_bytes += next.text_bytes;
        }
        is_extended
    }
}

pub(super) struct TranscriptLog {
    entries: FairLog<TranscriptEntry>,
    nodes: BTreeMap<String, NodeState>,
    max_fragment_bytes: usize,
}

#[derive(Default)]
struct NodeState {
    totals: NodeTotals,
    /// The node's last entry, if it has no line break. It stays out of the log while it can grow,
    /// so that each dot of a progress bar does not cost as much as a line.
    fragment: Option<TranscriptEntry>,
    /// Whether the node has printed since the last end of its output.
    has_open_output: bool,
}

/// What the log has received from a node, including what it has dropped.
#[derive(Clone, Copy, Default)]
pub(super) struct NodeTotals {
    pub(super) entries: usize,
    pub(super) lines: usize,
    /// The time of the last entry.
    pub(super) last_at: Duration,
}

/// What the log has of one node.
pub(super) struct NodeLog {
    pub(super) node: String,
    pub(super) totals: NodeTotals,
    /// The node's last entries, oldest first.
    pub(super) entries: Vec<TranscriptEntry>,
}

impl TranscriptLog {
    pub(super) fn new(max_bytes: usize, max_fragment_bytes: usize) -> Self {
        Self {
            entries: FairLog::new(max_bytes),
            nodes: BTreeMap::new(),
            max_fragment_bytes,
        }
    }

    pub(super) fn push(&mut self, entry: TranscriptEntry) {
        let node = self.nodes.entry(entry.node.clone()).or_default();
        node.totals.last_at = entry.at;
        match entry.content {
            TranscriptContent::Output(_) => node.has_open_output = true,
            TranscriptContent::End => node.has_open_output = false,
            TranscriptContent::OriginLine(..) => {}
        }

        if let Some(fragment) = &mut node.fragment
            && fragment.text_bytes < self.max_fragment_bytes
        {
            let is_extended = fragment.try_extend(&entry);
            if is_extended {
                return;
            }
        }

        node.totals.entries += 1;
        node.totals.lines += entry.line_count;
        if let Some(fragment) = node.fragment.take() {
            let bytes = fragment.report_bytes();
            self.entries.push(fragment, bytes);
        }
        if entry.is_fragment() {
            node.fragment = Some(entry);
        } else {
            let bytes = entry.report_bytes();
            self.entries.push(entry, bytes);
        }
    }

    /// The nodes that may have an unfinished line.
    pub(super) fn nodes_with_open_output(&self) -> BTreeSet<String> {
        let open = self.nodes.iter().filter(|(_, node)| node.has_open_output);
        open.map(|(name, _)| name.clone()).collect()
    }

    /// Makes the entries independent of the journals.
    pub(super) fn detach(&mut self) {
        let fragments = self
            .nodes
            .values_mut()
            .filter_map(|node| node.fragment.as_mut());
        for entry in self.entries.iter_mut().chain(fragments) {
            if let TranscriptContent::Output(excerpt) = &mut entry.content {
                excerpt.detach();
            }
        }
    }

    pub(super) fn copy(&self) -> Vec<NodeLog> {
        group_by_node(&self.nodes, self.entries.iter().cloned().collect())
    }

    /// Like [`Self::copy`], but empties the log.
    pub(super) fn take(&mut self) -> Vec<NodeLog> {
        let nodes = std::mem::take(&mut self.nodes);
        group_by_node(&nodes, self.entries.take())
    }
}

fn group_by_node(
    nodes: &BTreeMap<String, NodeState>,
    entries: Vec<TranscriptEntry>,
) -> Vec<NodeLog> {
    let mut logs = BTreeMap::new();
    for (name, node) in nodes {
        let log = NodeLog {
            node: name.clone(),
            totals: node.totals,
            entries: Vec::new(),
        };
        logs.insert(name.as_str(), log);
    }

    let fragments = nodes.values().filter_map(|node| node.fragment.clone());
    for entry in entries.into_iter().chain(fragments) {
        let log = logs.get_mut(entry.node.as_str());
        log.expect("`push` records each node").entries.push(entry);
    }
    logs.into_values().collect()
}
