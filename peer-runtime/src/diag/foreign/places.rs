//! Reads the answer of a node to the question where a function waits. The node may run another release, or Erlang.

use crate::diag::location::Location;

/// The location in ``at src/kv.rs:7:5 in `Mutex::lock` ``.
pub(crate) fn location(place: &str) -> Option<Location> {
    Location::parse(place.strip_prefix("at ")?.split_whitespace().next()?)
}
