//! Renders the part of a failure report that follows the cause: the comments, the faults, the nodes
//! and the *timeline*, which is the merged output of the nodes.

use std::fmt::Write;
use std::time::Duration;

use super::digest;
use super::lasting_faults::render_lasting_faults;
use super::nodes::NodeListRenderer;
use super::output_lines::{self, TimelineMark};
use super::palette::Palette;
use super::short_names::ShortNames;
use super::shortened::ReportLength;
use crate::facts::line::Line;
use crate::report::Attempt;

/// Everything that a report shows after the cause.
#[derive(Clone, Debug)]
pub struct Details<'a> {
    pub(super) attempt: &'a Attempt,
    /// The attempt's comments, with labels in place of node names.
    pub comments: Vec<String>,
    /// The barriers at which the test waited, with labels in place of node names.
    pub(crate) barriers: Vec<String>,
    /// The attempt's output, or as much of it as fits into a bundle.
    pub(crate) output: &'a [Line],
    /// Whether a full report repeats output that was already shown live. Only the report in a
    /// bundle does.
    pub(crate) repeats_live_output: bool,
    /// When the attempt failed, counted from its start.
    pub(super) failed_at: Option<Duration>,
    /// The shell command that runs the test again.
    pub(crate) rerun_command: Option<&'a str>,
    pub(super) length: ReportLength,
}

impl<'a> Details<'a> {
    /// The full details of an attempt, without comments and without the marks of a failure.
    pub(super) fn new(attempt: &'a Attempt) -> Self {
        let barriers = attempt
            .barriers
            .iter()
            .map(|barrier| attempt.labels.replace_names(barrier))
            .collect();
        Self {
            attempt,
            comments: Vec::new(),
            barriers,
            output: &attempt.output,
            repeats_live_output: false,
            failed_at: None,
            rerun_command: None,
            length: ReportLength::Full,
        }
    }

    fn is_brief(&self) -> bool {
        self.length == ReportLength::Brief
    }

    /// The output that the report covers. A brief report shows only a digest of it.
    pub(crate) fn lines(&self) -> impl Iterator<Item = &'a Line> + use<'a> {
        let includes_live_output = self.repeats_live_output || self.is_brief();
        self.output
            .iter()
            .filter(move |line| includes_live_output || !line.is_shown)
    }

    /// The short name of each node, for the node column of the output.
    pub(crate) fn short_names(&self) -> ShortNames<'_> {
        let described = self.attempt.nodes.all().map(|node| &*node.id.name);
        let in_output = self.lines().map(|line| line.node.as_str());
        ShortNames::new(described.chain(in_output), &self.attempt.labels)
    }

    /// Renders all details.
    pub fn text(&self, palette: Palette) -> String {
        let mut text = self.text_before_timeline(palette);
        text.push_str(&self.timeline_text(palette));

        let footer = self.render_footer();
        if !footer.is_empty() {
            text.push('\n');
            text.push_str(&footer);
        }
        text
    }

    /// Renders the details that precede the timeline.
    pub fn text_before_timeline(&self, palette: Palette) -> String {
        let mut text = String::new();
        for barrier in &self.barriers {
            let _ = writeln!(text, "\nat barrier: {barrier}");
        }
        if !self.is_brief() {
            for line in self.path_lines() {
                let _ = writeln!(text, "\n{line}");
            }
        }
        if !self.comments.is_empty() {
            text.push_str("\ncomments:\n");
            for line in self.comments.iter().flat_map(|comment| comment.lines()) {
                let _ = writeln!(text, "  {line}");
            }
        }
        text.push_str(&render_lasting_faults(self.attempt, self.length));

        let node_lists = NodeListRenderer {
            length: self.length,
            palette,
            short_names: self.short_names(),
            timeline_lines: self.lines().collect(),
        };
        text.push_str(&node_lists.render(&self.attempt.nodes));
        text
    }

    /// Renders the details that follow the timeline.
    fn render_footer(&self) -> String {
        let mut text = String::new();
        if self.is_brief() {
            for line in self.path_lines() {
                let _ = writeln!(text, "{line}");
            }
        }
        if let Some(command) = self.rerun_command {
            let _ = writeln!(text, "rerun: {command}");
            if let Some(note) = &self.attempt.bundle.rerun_note {
                let _ = writeln!(text, "  {note}");
            }
        }
        text
    }

    /// The lines that name the attempt's directory and its bundle.
    pub(super) fn path_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(directory) = &self.attempt.directory {
            lines.push(format!("its directory: {}", directory.display()));
        }
        if let Some(page) = &self.attempt.bundle.page {
            lines.push(format!("its bundle: {}", page.display()));
        }
        lines
    }

    /// Renders the output of all nodes, with a mark at the failure.
    pub fn timeline_text(&self, palette: Palette) -> String {
        if self.lines().next().is_none() {
            return String::new();
        }
        if !self.is_brief() {
            return self.render_timeline(self.lines().collect(), self.failure_mark(), palette);
        }

        // A checker finds a wrong reply only later, so the output around that reply matters more
        // than the output before the test's failure.
        if let Some(period) = self.attempt.period_of_violation() {
            let digest = digest::digest_period(self.output, &period);
            let mark = TimelineMark {
                at: *period.end(),
                text: "---- the wrong reply ----",
            };
            return self.render_timeline(digest.iter().collect(), Some(mark), palette);
        }

        let digest = digest::digest_until_failure(self.output, self.failed_at, &self.dead_nodes());
        self.render_timeline(digest.iter().collect(), self.failure_mark(), palette)
    }

    fn render_timeline(
        &self,
        lines: Vec<&Line>,
        mark: Option<TimelineMark>,
        palette: Palette,
    ) -> String {
        if lines.is_empty() {
            return String::new();
        }

        let heading = self.timeline_heading(lines.len());
        let rows = output_lines::format_lines(&lines, mark, &self.short_names(), palette);
        format!("\n{heading}\n{rows}")
    }

    fn timeline_heading(&self, shown_count: usize) -> String {
        let source = if self.lines().any(Line::has_node) {
            "all nodes"
        } else {
            "the test itself"
        };

        // The total ends at the failure, because whether the lines of the teardown are known yet
        // depends on the runner. It has no empty lines, because a brief report never shows them.
        let total: usize = self
            .lines()
            .filter(|line| self.failed_at.is_none_or(|failed_at| line.at <= failed_at))
            .filter(|line| !line.text.trim().is_empty())
            .map(Line::represented_lines)
            .sum();
        if self.is_brief() && total > shown_count {
            format!(
                "output of {source}, shortened from {total} lines (PEER_FULL_REPORT=1 prints more):"
            )
        } else {
            format!("output of {source}:")
        }
    }

    fn failure_mark(&self) -> Option<TimelineMark> {
        Some(TimelineMark {
            at: self.failed_at?,
            text: "---- the failure ----",
        })
    }

    /// The names of the nodes that went down by themselves.
    fn dead_nodes(&self) -> Vec<&str> {
        let mut names = Vec::new();
        if let Some(evidence) = &self.attempt.evidence {
            names.extend(evidence.exits.iter().map(|exit| &*exit.node.name));
        }
        for node in self.attempt.nodes.all() {
            if node.crash.is_some() {
                names.push(&*node.id.name);
            }
        }
        names
    }
}
