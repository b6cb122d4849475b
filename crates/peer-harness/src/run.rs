//! Runs the tree of groups, hooks and tests: starts tests, applies limits and decides results. This
//! module prints nothing, and only sends events.

mod attempt;
mod booting;
mod cancel;
mod group_scope;
mod hooks;
mod lasting;
pub mod nemesis;
mod options;
mod permits;
mod results;
mod retry;
mod scheduler;
pub(crate) mod shared;
mod tally;
mod worker;

pub(crate) use attempt::{Surroundings, TIMETRAP, scaled};
pub(crate) use cancel::Cancel;
pub(crate) use group_scope::GroupScope;
pub(crate) use hooks::{Hooks, Open};
pub(crate) use lasting::{Due, take_due};
pub(crate) use options::Options;
pub(crate) use results::Results;
pub(crate) use scheduler::run;
