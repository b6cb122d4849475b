//! Short node names, for the node column of the output and for the timeline lanes on a bundle's
//! page.

use super::palette::Palette;
use crate::facts::labels::Labels;

/// Pairs each node name with its short name. A node's position in the list determines its color.
#[derive(Debug)]
pub struct ShortNames<'a>(Vec<(&'a str, String)>);

impl<'a> ShortNames<'a> {
    /// A node's short name is its label, or else its name.
    pub(super) fn of(nodes: impl Iterator<Item = &'a str>, labels: &Labels) -> Self {
        let mut names: Vec<&str> = Vec::new();
        for name in nodes {
            if !name.is_empty() && !names.contains(&name) {
                names.push(name);
            }
        }
        Self(
            names
                .into_iter()
                .map(|name| (name, labels.of(name).unwrap_or(name).to_owned()))
                .collect(),
        )
    }

    pub fn get<'n>(&'n self, node: &'n str) -> &'n str {
        self.0
            .iter()
            .find(|(name, _)| *name == node)
            .map_or(node, |(_, short)| short)
    }

    /// Paints text in the color of its node.
    pub(super) fn paint(&self, node: &str, text: &str, palette: Palette) -> String {
        let number = self.0.iter().position(|(name, _)| *name == node);
        number.map_or_else(|| text.to_owned(), |number| palette.node(number, text))
    }

    /// The node's short name, padded to the width of the longest short name and followed by a
    /// space. Empty if there is only one node.
    pub(super) fn column(&self, node: &str, palette: Palette) -> String {
        if self.0.len() == 1 {
            return String::new();
        }
        let width = self
            .0
            .iter()
            .map(|(_, short)| short.chars().count())
            .max()
            .unwrap_or_default();
        self.paint(node, &format!("{:<width$} ", self.get(node)), palette)
    }
}

/// Strips the host from a node name. The host is not known while a node is booting.
pub fn local(name: &str) -> &str {
    name.split_once('@').map_or(name, |(local, _)| local)
}
