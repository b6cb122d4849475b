//! Lists the nodes of a failed test, each with its state.

use std::fmt::Write;

use super::palette::Palette;
use super::short_names::{ShortNames, without_host};
use super::shortened::ReportLength;
use crate::facts::description::PeerDescription;
use crate::facts::line::Line;
use crate::phrases::count_with_noun;
use crate::report::AttemptPeers;

/// The maximum number of nodes that one list of a brief report names.
const MAX_NODES_IN_BRIEF_LIST: usize = 9;

/// Renders the lists of nodes of one report.
pub(super) struct NodeListRenderer<'a> {
    pub(super) length: ReportLength,
    pub(super) palette: Palette,
    pub(super) short_names: ShortNames<'a>,
    /// The output that the report shows in its timeline.
    pub(super) timeline_lines: Vec<&'a Line>,
}

impl NodeListRenderer<'_> {
    /// Renders a list for each kind of owner that has nodes.
    pub(super) fn render(&self, nodes: &AttemptPeers) -> String {
        let mut text = String::new();
        self.push_list(&mut text, &nodes.own, "");
        self.push_list(&mut text, &nodes.of_groups, " of its groups");
        self.push_list(&mut text, &nodes.shared, " shared with other tests");
        text
    }

    fn push_list(&self, text: &mut String, nodes: &[PeerDescription], heading_suffix: &str) {
        if nodes.is_empty() {
            return;
        }
        let _ = write!(
            text,
            "\n{}{heading_suffix}:",
            count_with_noun(nodes.len(), "node")
        );

        let is_brief = self.length == ReportLength::Brief;
        let fits_on_one_line = nodes.len() <= MAX_NODES_IN_BRIEF_LIST
            && nodes
                .iter()
                .all(|node| node.has_started && is_only_running(node));
        if is_brief && fits_on_one_line {
            let names: Vec<String> = nodes.iter().map(|node| self.paint_name(node)).collect();
            let _ = writeln!(text, " {} (running)", names.join(", "));
            return;
        }

        // Even a brief report describes a node in full if it has not started, because its command
        // line and its options may show why.
        let (brief_nodes, full_nodes): (Vec<_>, Vec<_>) =
            nodes.iter().partition(|node| is_brief && node.has_started);
        text.push('\n');
        self.push_brief_lines(text, &brief_nodes);
        for node in full_nodes {
            self.push_full_description(text, node);
        }
    }

    /// Appends a line for each node. Of many nodes, those that only run are counted and not named.
    fn push_brief_lines(&self, text: &mut String, nodes: &[&PeerDescription]) {
        let has_room_for_all = nodes.len() <= MAX_NODES_IN_BRIEF_LIST;
        let named_nodes: Vec<_> = nodes
            .iter()
            .filter(|node| has_room_for_all || !is_only_running(node))
            .take(MAX_NODES_IN_BRIEF_LIST)
            .collect();
        for node in &named_nodes {
            let _ = writeln!(text, "{}: {}", self.paint_name(node), node.status_line());
        }

        let unnamed_count = nodes.len() - named_nodes.len();
        if unnamed_count == 0 {
            return;
        }
        if named_nodes.len() < MAX_NODES_IN_BRIEF_LIST {
            let _ = writeln!(text, "{unnamed_count} of them: running");
        } else {
            // The list is full, so the other nodes may be in any state.
            let _ = writeln!(text, "and {unnamed_count} more");
        }
    }

    fn push_full_description(&self, text: &mut String, node: &PeerDescription) {
        // Show the last output of a node that is down, unless the timeline already contains that
        // node's output.
        let is_in_timeline = self
            .timeline_lines
            .iter()
            .any(|line| without_host(&line.node) == without_host(&node.node));
        let description = if is_in_timeline || node.is_running {
            node.text_without_output()
        } else {
            node.to_string()
        };

        let title = node.title();
        let after_title = description.strip_prefix(&title).unwrap_or(&description);
        text.push_str(&self.short_names.paint(&node.id.name, &title, self.palette));
        text.push_str(after_title);
    }

    /// Returns the node's label, or else its full name, in the color of the node.
    fn paint_name(&self, node: &PeerDescription) -> String {
        let name = node.id.label.as_deref().unwrap_or(&node.node);
        self.short_names.paint(&node.id.name, name, self.palette)
    }
}

/// Whether a node runs and has nothing else to report, such as a call or a barrier.
fn is_only_running(node: &PeerDescription) -> bool {
    node.status_line() == "running"
}
