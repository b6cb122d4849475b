//! Renders the part of a failure report that follows the cause: the list of nodes, and their merged output.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peer_base::util::sanitize;

use super::palette::Palette;
use super::short_names::{ShortNames, local};
use crate::diag::fault_band::BandSpan;
use crate::diag::foreign::log_lines;
use crate::diag::labels::Labels;
use crate::harness::outcome::{FunctionPlace, Peers};
use crate::origin::{Description, Snapshot};
use crate::scope::{Line, LineKind};

/// The maximum number of bands (long-lasting faults) that a text report lists. The newest are shown.
const BANDS: usize = 30;

/// The descriptions of the peers of a test.
#[derive(Clone, Debug, Default)]
pub(crate) struct Described {
    pub(crate) own: Vec<Description>,
    /// The barriers at which the test itself waited, and for how long.
    pub(crate) barriers: Vec<String>,
    /// The peers of the test's groups.
    pub(crate) of_groups: Vec<Description>,
    /// The peers that other tests have started.
    pub(crate) shared: Vec<Description>,
}

impl Described {
    pub(crate) fn of(peers: &Peers) -> Self {
        let running = peers.running();
        let all = |peers: &[Snapshot]| peers.iter().map(|peer| described(peer, &running)).collect();
        let [own, of_groups, shared] = [all(&peers.own), all(&peers.of_groups), all(&peers.shared)];
        Self { own, barriers: peers.barriers.clone(), of_groups, shared }
    }

    /// Iterates over all peers. The flag is true for a peer that is shared with other tests.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&Description, bool)> {
        let shared = self.of_groups.iter().chain(&self.shared);
        self.own.iter().map(|node| (node, false)).chain(shared.map(|node| (node, true)))
    }
}

/// Describes a peer. Adds the current source location to each call in flight, and lists the functions that were started
/// by a cast.
fn described(peer: &Snapshot, running: &[FunctionPlace]) -> Description {
    let mut running: Vec<_> = running.iter().filter(|(node, ..)| node == peer.name()).collect();
    let mut description = peer.description_with_places(|call| {
        let at = running.iter().position(|(_, function, _)| call == function)?;
        let (.., path) = running.remove(at);
        Some(innermost(path))
    });
    running.retain(|(_, function, _)| !peer.called().any(|call| call == function));
    let by_cast = |(_, function, path): &FunctionPlace| format!("`{function}` {}, by a cast", innermost(path));
    description.calls.extend(running.into_iter().map(by_cast));
    description
}

/// The first line of a call path, which is its innermost frame.
fn innermost(path: &str) -> &str {
    path.lines().next().unwrap_or_default()
}

/// Everything that a report shows after the cause.
#[derive(Clone, Debug, Default)]
pub(crate) struct Details<'a> {
    pub(crate) directory: Option<&'a Path>,
    /// The path of the bundle's HTML page.
    pub(crate) bundle: Option<PathBuf>,
    pub(crate) comments: Vec<String>,
    pub(crate) bands: &'a [BandSpan],
    pub(crate) nodes: Described,
    pub(crate) output: &'a [Line],
    /// Whether the report repeats output that was already shown live. Only the report in a bundle does.
    pub(crate) repeats: bool,
    pub(crate) labels: Labels,
    /// When the attempt failed, counted from its start.
    pub(crate) failed_at: Option<Duration>,
    /// The shell command that runs the test again.
    pub(crate) rerun: Option<String>,
}

impl<'a> Details<'a> {
    /// The output that the report shows.
    pub(crate) fn lines(&self) -> impl Iterator<Item = &'a Line> + use<'a> {
        let repeats = self.repeats;
        self.output.iter().filter(move |line| repeats || !line.is_shown)
    }

    pub(crate) fn text(&self, palette: Palette) -> String {
        let rerun = self.rerun.as_ref().map(|command| format!("\nrerun: {command}\n")).unwrap_or_default();
        self.facts(palette) + &self.timeline(palette) + &rerun
    }

    /// The short name of each node, for the node column of the output.
    pub(crate) fn short_names(&self) -> ShortNames<'_> {
        let nodes = self.nodes.all().map(|(node, _)| &*node.id.name);
        ShortNames::of(nodes.chain(self.lines().map(|line| line.node.as_str())), &self.labels)
    }

    /// Renders everything but the timeline.
    pub(crate) fn facts(&self, palette: Palette) -> String {
        let mut text = String::new();
        for barrier in &self.nodes.barriers {
            let _ = writeln!(text, "\nat barrier: {barrier}");
        }
        if let Some(directory) = self.directory {
            let _ = writeln!(text, "\nits directory: {}", directory.display());
        }
        if let Some(page) = &self.bundle {
            let _ = writeln!(text, "\nits bundle: {}", page.display());
        }
        if !self.comments.is_empty() {
            text.push_str("\ncomments:\n");
            for line in self.comments.iter().flat_map(|comment| comment.lines()) {
                let _ = writeln!(text, "  {line}");
            }
        }
        self.band_list(&mut text);
        self.node_list(&self.nodes.own, "", palette, &mut text);
        self.node_list(&self.nodes.of_groups, " of its groups", palette, &mut text);
        self.node_list(&self.nodes.shared, " of the whole executable", palette, &mut text);
        text
    }

    fn band_list(&self, text: &mut String) {
        let _ = match self.bands.len() {
            0 => return,
            1..=BANDS => writeln!(text, "\nfaults:"),
            all => writeln!(text, "\nthe last {BANDS} of {all} faults:"),
        };
        for band in &self.bands[self.bands.len().saturating_sub(BANDS)..] {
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
    pub(crate) fn timeline(&self, palette: Palette) -> String {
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
pub(crate) fn is_error(line: &Line) -> bool {
    line.kind == LineKind::Output && log_lines::is_error(&sanitize::text(&line.text))
}

/// Formats a duration in the style of all reports, such as `1.234s`.
pub(crate) fn seconds(duration: Duration) -> String {
    format!("{:.3}s", duration.as_secs_f64())
}
