//! Runs the tree of groups, hooks and tests: starts tests, applies limits and decides results. This module prints
//! nothing, and only sends events.

mod attempt;
mod booting;
mod cancel;
mod group_scope;
pub mod nemesis;
mod options;
mod permits;
mod results;
mod retry;
mod scheduler;
mod tally;
mod worker;

pub(crate) use cancel::Cancel;
pub(crate) use options::Options;
pub(crate) use scheduler::run;
