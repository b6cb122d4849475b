//! Finds source locations in text: in messages, in backtraces, and in replies from nodes that run another release or
//! Erlang.

use peer_base::diag::location::Location;

/// Extracts the source location from a text such as ``at src/kv.rs:7:5 in `Mutex::lock` ``.
pub(crate) fn location(place: &str) -> Option<Location> {
    Location::parse(place.strip_prefix("at ")?.split_whitespace().next()?)
}

/// The words that have the form `file:line` or `file:line:column`.
#[cfg(feature = "harness")]
pub(crate) fn all(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| c.is_whitespace() || "()`,;".contains(c));
    words.map(|word| word.trim_end_matches([':', '.'])).filter(|word| Location::parse(word).is_some())
}

/// The location in a line that announces a panic.
#[cfg(feature = "harness")]
pub(crate) fn of_panic(line: &str) -> Option<&str> {
    all(line.split_once("panicked at ")?.1).next()
}
