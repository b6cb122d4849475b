//! Short node names, for the node column of the output and for the timeline lanes on a bundle's
//! page.

use super::palette::Palette;
use crate::facts::labels::Labels;

/// The short names of the nodes of a report. A node's short name is its label, or else its name.
#[derive(Debug)]
pub(crate) struct ShortNames<'a> {
    /// A node's position in this list determines its color.
    nodes: Vec<NamedNode<'a>>,
}

#[derive(Debug)]
struct NamedNode<'a> {
    name: &'a str,
    short_name: String,
}

impl<'a> ShortNames<'a> {
    /// Ignores repeated names, and the empty name, which stands for the test itself.
    pub(super) fn new(names: impl Iterator<Item = &'a str>, labels: &Labels) -> Self {
        let mut nodes: Vec<NamedNode<'a>> = Vec::new();
        for name in names {
            if !name.is_empty() && nodes.iter().all(|node| node.name != name) {
                let short_name = labels.get(name).unwrap_or(name).to_owned();
                nodes.push(NamedNode { name, short_name });
            }
        }
        Self { nodes }
    }

    /// Returns the short name of a node, or `name` itself if the node is unknown.
    pub(crate) fn get<'n>(&'n self, name: &'n str) -> &'n str {
        match self.position(name) {
            Some(index) => &self.nodes[index].short_name,
            None => name,
        }
    }

    /// Paints text in the color of the node `name`.
    pub(super) fn paint(&self, name: &str, text: &str, palette: Palette) -> String {
        match self.position(name) {
            Some(index) => palette.node(index, text),
            None => text.to_owned(),
        }
    }

    /// The node's short name, padded to the width of the longest short name and followed by a
    /// space. Empty if there is only one node.
    pub(super) fn column(&self, name: &str, palette: Palette) -> String {
        if self.nodes.len() == 1 {
            return String::new();
        }
        let width = self
            .nodes
            .iter()
            .map(|node| node.short_name.chars().count())
            .max()
            .unwrap_or_default();
        self.paint(name, &format!("{:<width$} ", self.get(name)), palette)
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.name == name)
    }
}

/// Strips the host from a node name. Names are compared in this form, because the host is not known
/// while a node is booting.
pub(crate) fn without_host(name: &str) -> &str {
    name.split_once('@').map_or(name, |(local, _)| local)
}
