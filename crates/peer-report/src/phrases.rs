//! Formats the durations, counts and lists in the sentences of a report.

use std::time::Duration;

use peer_base::diag::node_id::NodeId;

/// The maximum number of items that [`join_with_and`] names.
const MAX_LISTED_ITEMS: usize = 5;

/// Formats a duration in the style of all reports, such as `1.234s`.
pub fn format_seconds(duration: Duration) -> String {
    format!("{:.3}s", duration.as_secs_f64())
}

/// Formats a number with its noun: `1 fault`, `2 faults`.
pub fn count_with_noun(count: usize, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// Returns the verb for a subject that names `count` things.
pub(crate) fn is_or_are(count: usize) -> &'static str {
    if count == 1 { "is" } else { "are" }
}

/// Formats a list as `a, b and c`, and a long list as `a, b, c, d, e and 3 more`.
pub(crate) fn join_with_and(items: &[impl ToString]) -> String {
    let mut texts: Vec<String> = items
        .iter()
        .take(MAX_LISTED_ITEMS)
        .map(ToString::to_string)
        .collect();
    if items.len() > MAX_LISTED_ITEMS {
        texts.push(format!("{} more", items.len() - MAX_LISTED_ITEMS));
    }

    match &texts[..] {
        [] => String::new(),
        [only] => only.clone(),
        [others @ .., last] => format!("{} and {last}", others.join(", ")),
    }
}

/// Counts the nodes that a sentence does not name: `2 more nodes`.
pub(crate) fn more_nodes(others: &[NodeId]) -> String {
    count_with_noun(others.len(), "more node")
}
