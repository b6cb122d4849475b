//! Finds source locations in text: in messages and backtraces, and in the replies of nodes.

use peer_base::diag::location::Location;

/// Parses the words of `text` that have the form `file:line` or `file:line:column`.
pub fn find_all(text: &str) -> impl Iterator<Item = Location> {
    let words = text.split(|c: char| c.is_whitespace() || "()`,;".contains(c));
    words.filter_map(|word| Location::parse(word.trim_end_matches([':', '.'])))
}

/// Returns the source location in a line that announces a panic.
pub fn find_panic_location(line: &str) -> Option<Location> {
    let (_, announcement) = line.split_once("panicked at ")?;
    find_all(announcement).next()
}
