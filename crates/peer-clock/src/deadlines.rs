//! Makes the waits and timers of a node end by its clock.

pub(crate) mod absolute_timers;
pub(crate) mod alarms;
mod edits;
pub(crate) mod node_threads;
pub(crate) mod open_timers;
pub(crate) mod timed_calls;
pub(crate) mod unskipped;
pub(crate) mod waits;
