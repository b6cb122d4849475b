//! Finds who waits for whom, and why a node hangs.

mod chains;
pub(crate) mod findings;
pub(crate) mod graph;
mod holders;
pub(crate) mod inspect;
pub(crate) mod listing;
pub(crate) mod missing;
mod movement;
pub(crate) mod requests;
pub(crate) mod signs;
