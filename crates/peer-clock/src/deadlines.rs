//! Makes the waits and timers of a node end by its clock.

mod edits;
pub(crate) mod members;
pub(crate) mod open_timers;
pub(crate) mod timeouts;
pub(crate) mod timers;
pub(crate) mod unskipped;
pub(crate) mod waits;
