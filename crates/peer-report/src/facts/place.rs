//! Where a test or a remote function waits.

use peer_base::diag::location::Location;
use peer_base::diag::trace::UserTrace;
use serde::Serialize;

use crate::foreign::locations;

/// A line of the user's code, and its callers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Place {
    /// Describes the innermost line: ``at src/kv.rs:7:5 in `Mutex::lock` ``.
    pub innermost: String,
    /// `innermost`, and a further line for each caller.
    pub with_callers: String,
    /// The source location of the innermost line.
    pub location: Option<Location>,
    /// All source locations in `with_callers`.
    pub locations: Vec<Location>,
}

/// A remote function that a node is running.
#[derive(Clone, Debug, Serialize)]
pub struct RunningFunction {
    pub node: String,
    pub function: String,
    pub place: Place,
}

impl Place {
    /// Returns the place at which a thread or a task with this trace is.
    pub fn from_trace(trace: &UserTrace) -> Self {
        let locations = trace
            .frames
            .iter()
            .filter_map(|frame| frame.location.clone())
            .collect();
        Self {
            innermost: trace.format_location(),
            with_callers: trace.format_with_callers(),
            location: trace.location().cloned(),
            locations,
        }
    }

    /// Decodes a node's reply. Version 1 of the node protocol sends a place as text, and so do
    /// Erlang nodes.
    pub fn from_reply(with_callers: String) -> Self {
        let innermost = with_callers.lines().next().unwrap_or_default().to_owned();
        let location = locations::find_all(&innermost).next();
        Self {
            innermost,
            location,
            locations: locations::find_all(&with_callers).collect(),
            with_callers,
        }
    }
}
