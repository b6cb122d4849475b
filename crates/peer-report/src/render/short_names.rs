//! Short node names, for the node column of the output and for the timeline lanes on a bundle's page.

use super::palette::Palette;
use crate::facts::labels::Labels;

/// The maximum length, in characters, of `word` in a short name of the form `word-3`. A longer word is shortened by
/// replacing its beginning with `…`.
const WORD: usize = 12;

/// Pairs each node name with its short name. A node's position in the list determines its color.
#[derive(Debug)]
pub struct ShortNames<'a>(Vec<(&'a str, String)>);

impl<'a> ShortNames<'a> {
    /// Computes the short names. A node's short name is its label, or else the part of its name that distinguishes it
    /// from the other nodes.
    pub(super) fn of(nodes: impl Iterator<Item = &'a str>, labels: &Labels) -> Self {
        let mut names: Vec<&str> = Vec::new();
        for name in nodes {
            if !name.is_empty() && !names.contains(&name) {
                names.push(name);
            }
        }
        let short = |(name, part)| (name, labels.of(name).map_or(part, str::to_owned));
        Self(names.iter().copied().zip(distinguishing(&names)).map(short).collect())
    }

    pub fn get<'n>(&'n self, node: &'n str) -> &'n str {
        self.0.iter().find(|(name, _)| *name == node).map_or(node, |(_, short)| short)
    }

    /// Paints text in the color of its node.
    pub(super) fn paint(&self, node: &str, text: &str, palette: Palette) -> String {
        let number = self.0.iter().position(|(name, _)| *name == node);
        number.map_or_else(|| text.to_owned(), |number| palette.node(number, text))
    }

    /// The node's short name, padded to the width of the longest short name and followed by a space. Empty if there is
    /// only one node.
    pub(super) fn column(&self, node: &str, palette: Palette) -> String {
        if self.0.len() == 1 {
            return String::new();
        }
        let width = self.0.iter().map(|(_, short)| short.chars().count()).max().unwrap_or_default();
        self.paint(node, &format!("{:<width$} ", self.get(node)), palette)
    }
}

/// Strips the host from a node name. The host is not known while a node is booting.
pub fn local(name: &str) -> &str {
    name.split_once('@').map_or(name, |(local, _)| local)
}

/// Removes the leading and trailing words that all names share. If a name would become empty, all names are kept whole.
/// If only a number remains, the word before it is kept too, because a bare number would look like an index.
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
    let short = |words: &Vec<&str>| {
        let part = words[before..words.len() - behind].join("-");
        match words[..before].iter().rfind(|word| !word.is_empty()) {
            _ if !part.bytes().all(|byte| byte.is_ascii_digit()) => part,
            Some(word) => format!("{}-{part}", end_of(word)),
            None => words.join("-"),
        }
    };
    words.iter().map(short).collect()
}

fn end_of(word: &str) -> String {
    match word.chars().count().saturating_sub(WORD) {
        0 => word.to_owned(),
        more => std::iter::once('…').chain(word.chars().skip(more + 1)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_cut_to_what_distinguishes_them() {
        let short = |names: &[&str]| distinguishing(names);
        assert_eq!(short(&["db-a", "db-b-c"]), ["a", "b-c"]);
        assert_eq!(short(&["db", "db-2"]), ["db", "db-2"]);
        assert_eq!(short(&["a-1", "a-1-1"]), ["a-1", "a-1-1"]);
        assert_eq!(short(&["alone-1"]), ["alone-1"]);
        assert!(short(&[]).is_empty());
    }

    #[test]
    fn no_short_name_looks_like_an_index() {
        let short = |names: &[&str]| distinguishing(names);
        assert_eq!(short(&["suite-elects-1-4711", "suite-elects-12-4711"]), ["elects-1", "elects-12"]);
        assert_eq!(
            short(&["a_value_is_replicated-1", "a_value_is_replicated-2"]),
            ["…_replicated-1", "…_replicated-2"]
        );
        assert_eq!(short(&["cut--1", "cut--2"]), ["cut-1", "cut-2"]);
        assert_eq!(short(&["1-db", "2-db"]), ["1-db", "2-db"]);
    }
}
