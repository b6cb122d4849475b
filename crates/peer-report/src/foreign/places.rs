//! Finds source locations in text: in messages and backtraces, and in the replies of nodes.

use peer_base::diag::location::Location;

/// The words that have the form `file:line` or `file:line:column`.
pub fn all(text: &str) -> impl Iterator<Item = Location> {
    let words = text.split(|c: char| c.is_whitespace() || "()`,;".contains(c));
    words.filter_map(|word| Location::parse(word.trim_end_matches([':', '.'])))
}

/// The location in a line that announces a panic.
pub fn of_panic(line: &str) -> Option<Location> {
    all(line.split_once("panicked at ")?.1).next()
}
