//! Renders the part of a failure report that follows the cause: the list of nodes, and their merged output.

use std::fmt::Write;
use std::time::Duration;

use peer_base::util::sanitize;

use super::palette::Palette;
use super::short_names::{ShortNames, local};
use crate::facts::description::Description;
use crate::facts::line::{Line, LineKind};
use crate::foreign::log_lines;
use crate::report::Attempt;

/// The maximum number of bands (long-lasting faults) that a text report lists. The newest are shown.
const BANDS: usize = 30;

/// Everything that a report shows after the cause.
#[derive(Clone, Debug)]
pub struct Details<'a> {
    pub attempt: &'a Attempt,
    /// The attempt's comments and barriers, with labels in place of node names.
    pub comments: Vec<String>,
    pub barriers: Vec<String>,
    pub output: &'a [Line],
    /// Whether the report repeats output that was already shown live. Only the report in a bundle does.
    pub repeats: bool,
    /// When the attempt failed, counted from its start.
    pub failed_at: Option<Duration>,
    /// The shell command that runs the test again.
    pub rerun: Option<&'a str>,
}

impl<'a> Details<'a> {
    /// The details of an attempt, without comments and without the marks of a failure.
    pub fn of(attempt: &'a Attempt) -> Self {
        let barriers = attempt.barriers.iter().map(|barrier| attempt.labels.apply(barrier)).collect();
        Self {
            attempt,
            comments: Vec::new(),
            barriers,
            output: &attempt.output,
            repeats: false,
            failed_at: None,
            rerun: None,
        }
    }

    /// The output that the report shows.
    pub fn lines(&self) -> impl Iterator<Item = &'a Line> + use<'a> {
        let repeats = self.repeats;
        self.output.iter().filter(move |line| repeats || !line.is_shown)
    }

    pub fn text(&self, palette: Palette) -> String {
        let rerun = self.rerun.map(|command| format!("\nrerun: {command}\n")).unwrap_or_default();
        self.facts(palette) + &self.timeline(palette) + &rerun
    }

    /// The short name of each node, for the node column of the output.
    pub fn short_names(&self) -> ShortNames<'_> {
        let nodes = self.attempt.nodes.all().map(|(node, _)| &*node.id.name);
        ShortNames::of(nodes.chain(self.lines().map(|line| line.node.as_str())), &self.attempt.labels)
    }

    /// Renders everything but the timeline.
    pub fn facts(&self, palette: Palette) -> String {
        let mut text = String::new();
        for barrier in &self.barriers {
            let _ = writeln!(text, "\nat barrier: {barrier}");
        }
        if let Some(directory) = &self.attempt.directory {
            let _ = writeln!(text, "\nits directory: {}", directory.display());
        }
        if let Some(page) = &self.attempt.bundle.page {
            let _ = writeln!(text, "\nits bundle: {}", page.display());
        }
        if !self.comments.is_empty() {
            text.push_str("\ncomments:\n");
            for line in self.comments.iter().flat_map(|comment| comment.lines()) {
                let _ = writeln!(text, "  {line}");
            }
        }
        self.band_list(&mut text);
        self.node_list(&self.attempt.nodes.own, "", palette, &mut text);
        self.node_list(&self.attempt.nodes.of_groups, " of its groups", palette, &mut text);
        self.node_list(&self.attempt.nodes.shared, " of the whole executable", palette, &mut text);
        text
    }

    fn band_list(&self, text: &mut String) {
        let _ = match self.attempt.bands.len() {
            0 => return,
            1..=BANDS => writeln!(text, "\nfaults:"),
            all => writeln!(text, "\nthe last {BANDS} of {all} faults:"),
        };
        for band in &self.attempt.bands[self.attempt.bands.len().saturating_sub(BANDS)..] {
            let end = if band.is_healed { seconds(band.at + band.took) } else { "the end".to_owned() };
            let _ = writeln!(text, "{:>9} to {end:<8} {}", seconds(band.at), band.text);
        }
    }

    fn node_list(&self, nodes: &[Description], whose: &str, palette: Palette, text: &mut String) {
        if nodes.is_empty() {
            return;
        }
        let plural = if nodes.len() == 1 { "" } else { "s" };
        let _ = writeln!(text, "\n{} node{plural}{whose}:", nodes.len());
        let names = self.short_names();
        for node in nodes {
            // Show the last output of a node that is down, unless the timeline already contains that node's output.
            let has_lines = self.lines().any(|line| local(&line.node) == local(&node.node));
            let whole = if has_lines || node.is_running { node.head() } else { node.to_string() };
            let title = node.title();
            text.push_str(&names.paint(&node.id.name, &title, palette));
            text.push_str(whole.strip_prefix(&title).unwrap_or(&whole));
        }
    }

    /// Renders the output of all nodes.
    pub fn timeline(&self, palette: Palette) -> String {
        if self.lines().next().is_none() {
            return String::new();
        }
        let names = self.short_names();
        let of_nodes = self.lines().any(|line| !line.node.is_empty());
        let mut text = format!("\noutput of {}:\n", if of_nodes { "all nodes" } else { "the test itself" });
        let time = |at| palette.dim(format_args!("{:>9}", seconds(at)));
        let mark = |at| format!("{} {}\n", time(at), palette.bad("---- the failure ----"));
        let mut failed_at = self.failed_at;
        for line in self.lines() {
            text.extend(failed_at.take_if(|at| *at < line.at).map(mark));
            // Color error lines red, unless a line already has its own colors.
            let is_red = palette == Palette::Colored && !line.text.contains('\u{1b}') && is_error(line);
            let said = if is_red { &palette.bad(&line.text) } else { &line.text };
            let _ = match &*line.node {
                "" => writeln!(text, "{} {said}", time(line.at)),
                node => writeln!(text, "{} {}| {said}", time(line.at), names.column(node, palette)),
            };
        }
        text.extend(failed_at.map(mark));
        text
    }
}

/// Whether a node reports an error in this line.
pub fn is_error(line: &Line) -> bool {
    line.kind == LineKind::Output && log_lines::is_error(&sanitize::text(&line.text))
}

/// Formats a duration in the style of all reports, such as `1.234s`.
pub fn seconds(duration: Duration) -> String {
    format!("{:.3}s", duration.as_secs_f64())
}
