//! Where a test or a remote function waits.

use peer_base::diag::location::Location;
use peer_base::diag::trace::Trace;
use serde::Serialize;

use crate::diag::foreign::places;

/// A line of the user's code, and its callers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Place {
    /// Describes the innermost line: ``at src/kv.rs:7:5 in `Mutex::lock` ``.
    pub(crate) innermost: String,
    /// `innermost`, and a further line for each caller.
    pub(crate) path: String,
    pub(crate) location: Option<Location>,
    /// All source locations in `path`.
    pub(crate) locations: Vec<Location>,
}

/// A remote function that a node is running.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct RunningFunction {
    pub(crate) node: String,
    pub(crate) function: String,
    pub(crate) place: Place,
}

impl Place {
    pub(crate) fn of(trace: &Trace) -> Self {
        let locations = trace.frames.iter().filter_map(|frame| frame.location.clone()).collect();
        Self { innermost: trace.place(), path: trace.path(), location: trace.location().cloned(), locations }
    }

    /// Decodes a node's reply. Version 1 of the node protocol has a place as text, and so has Erlang.
    pub(crate) fn of_reply(path: String) -> Self {
        let innermost = path.lines().next().unwrap_or_default().to_owned();
        let location = places::all(&innermost).next();
        Self { innermost, location, locations: places::all(&path).collect(), path }
    }
}
