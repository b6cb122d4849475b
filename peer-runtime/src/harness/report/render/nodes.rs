//! Renders what a report shows after the cause of a failure: the nodes, and the output of all of them in one timeline.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::palette::Palette;
use crate::diag::fault_band::BandSpan;
use crate::harness::outcome::{FunctionPlace, Peers};
use crate::origin::{Description, Snapshot};
use crate::scope::Line;

/// How many bands a text report lists, the newest ones.
const BANDS: usize = 30;

/// The descriptions of the peers of a test.
#[derive(Clone, Debug, Default)]
pub(crate) struct Described {
    pub(crate) own: Vec<Description>,
    /// The barriers at which the test itself waited, and for how long.
    pub(crate) barriers: Vec<String>,
    /// The peers of its groups.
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

    /// All peers, each with whether other tests share it.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&Description, bool)> {
        let shared = self.of_groups.iter().chain(&self.shared);
        self.own.iter().map(|node| (node, false)).chain(shared.map(|node| (node, true)))
    }
}

/// Describes a peer. Adds to each call where it is, and the functions that a cast runs.
fn described(peer: &Snapshot, running: &[FunctionPlace]) -> Description {
    let mut description = peer.description();
    let mut running: Vec<_> = running.iter().filter(|(node, ..)| node == peer.name()).collect();
    // The call of a rank has its number after the path.
    let is_it = |call: &str, function: &str| call.split(' ').next() == Some(function);
    for call in &mut description.calls {
        let called = call.trim_matches('`').replace('`', " ");
        if let Some(at) = running.iter().position(|(_, function, _)| is_it(&called, function)) {
            let (_, function, path) = running.remove(at);
            let end = function.len() + 1;
            // Behind the name, which is in backquotes.
            if let Some(end) = call[end..].find('`').map(|more| end + more + 1) {
                call.insert_str(end, &format!(" {}", innermost(path)));
            }
        }
    }
    running.retain(|(_, function, _)| !peer.called().any(|call| is_it(call, function)));
    let by_cast = |(_, function, path): &FunctionPlace| format!("`{function}` {}, by a cast", innermost(path));
    description.calls.extend(running.into_iter().map(by_cast));
    description
}

/// The first line of a path.
fn innermost(path: &str) -> &str {
    path.lines().next().unwrap_or_default()
}

/// Everything that a report shows after the cause.
#[derive(Clone, Debug, Default)]
pub(crate) struct Details<'a> {
    pub(crate) directory: Option<&'a Path>,
    /// The page of the bundle.
    pub(crate) bundle: Option<PathBuf>,
    pub(crate) comments: Vec<String>,
    pub(crate) bands: &'a [BandSpan],
    pub(crate) nodes: Described,
    pub(crate) output: &'a [Line],
    /// Whether the report repeats what was shown live. Only that of a bundle does.
    pub(crate) repeats: bool,
}

impl<'a> Details<'a> {
    /// The output that the report shows.
    pub(crate) fn lines(&self) -> impl Iterator<Item = &'a Line> + use<'a> {
        let repeats = self.repeats;
        self.output.iter().filter(move |line| repeats || !line.is_shown)
    }

    pub(crate) fn text(&self, palette: Palette) -> String {
        self.facts(palette) + &self.timeline(palette)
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
        let labels = Labels::of(self);
        for node in nodes {
            // A node that is down shows its last output here, unless the timeline contains its output.
            let has_lines = self.lines().any(|line| local(&line.node) == local(&node.node));
            let whole = if has_lines || node.is_running { node.head() } else { node.to_string() };
            let rest = whole.strip_prefix(node.node.as_str()).unwrap_or(&whole);
            text.push_str(&labels.paint(&node.node, &node.node, palette));
            text.push_str(rest);
        }
    }

    /// Renders the output of all nodes.
    pub(crate) fn timeline(&self, palette: Palette) -> String {
        if self.lines().next().is_none() {
            return String::new();
        }
        let labels = Labels::of(self);
        let of_nodes = self.lines().any(|line| !line.node.is_empty());
        let mut text = format!("\noutput of {}:\n", if of_nodes { "all nodes" } else { "the test itself" });
        for line in self.lines() {
            let at = palette.dim(format_args!("{:>9}", seconds(line.at)));
            let _ = match &*line.node {
                "" => writeln!(text, "{at} {}", line.text),
                node => writeln!(text, "{at} {}| {}", labels.column(node, palette), line.text),
            };
        }
        text
    }
}

/// A time as all reports show it: `1.234s`.
pub(crate) fn seconds(duration: Duration) -> String {
    format!("{:.3}s", duration.as_secs_f64())
}

/// The name of each node, and the part that distinguishes it from the others. The position decides the color.
#[derive(Debug)]
struct Labels<'a>(Vec<(&'a str, String)>);

impl<'a> Labels<'a> {
    fn of(details: &'a Details<'_>) -> Self {
        let nodes = details.nodes.all().map(|(node, _)| node.node.as_str());
        let mut names: Vec<&str> = Vec::new();
        for name in nodes.chain(details.lines().map(|line| line.node.as_str())).map(local) {
            if !name.is_empty() && !names.contains(&name) {
                names.push(name);
            }
        }
        let short = distinguishing(&names);
        Self(names.into_iter().zip(short).collect())
    }

    /// Paints text in the color of its node.
    fn paint(&self, node: &str, text: &str, palette: Palette) -> String {
        let number = self.0.iter().position(|(name, _)| *name == local(node));
        number.map_or_else(|| text.to_owned(), |number| palette.node(number, text))
    }

    /// The short name, padded to the longest one and a space. Empty if there is only one node.
    fn column(&self, node: &str, palette: Palette) -> String {
        if self.0.len() == 1 {
            return String::new();
        }
        let width = self.0.iter().map(|(_, short)| short.chars().count()).max().unwrap_or_default();
        let short = self.0.iter().find(|(name, _)| *name == local(node)).map_or(node, |(_, short)| short);
        self.paint(node, &format!("{short:<width$} "), palette)
    }
}

/// A name without its host, which is not known while a node boots.
pub(crate) fn local(name: &str) -> &str {
    name.split_once('@').map_or(name, |(local, _)| local)
}

/// Removes from each name the first and the last words that all names share. Keeps the whole names if that leaves
/// nothing of one.
fn distinguishing(names: &[&str]) -> Vec<String> {
    let words: Vec<Vec<&str>> = names.iter().map(|name| name.split('-').collect()).collect();
    let whole = || names.iter().map(|name| (*name).to_owned()).collect();
    let (Some(first), 2..) = (words.first(), names.len()) else {
        return whole();
    };
    let shortest = words.iter().map(Vec::len).min().unwrap_or_default();
    let common = |same: &dyn Fn(&[&str], usize) -> bool| {
        (0..shortest).take_while(|at| words.iter().all(|words| same(words, *at))).count()
    };
    let before = common(&|words, at| words[at] == first[at]);
    let behind = common(&|words, at| words[words.len() - 1 - at] == first[first.len() - 1 - at]);
    if before + behind >= shortest {
        return whole();
    }
    words.iter().map(|words| words[before..words.len() - behind].join("-")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_cut_to_what_distinguishes_them() {
        let short = |names: &[&str]| distinguishing(names);
        assert_eq!(short(&["suite-elects-1-4711", "suite-elects-12-4711"]), ["1", "12"]);
        assert_eq!(short(&["db-a", "db-b-c"]), ["a", "b-c"]);
        assert_eq!(short(&["db", "db-2"]), ["db", "db-2"]);
        assert_eq!(short(&["a-1", "a-1-1"]), ["a-1", "a-1-1"]);
        assert_eq!(short(&["alone-1"]), ["alone-1"]);
        assert!(short(&[]).is_empty());
    }
}
