//! Runs the tree of groups, hooks and tests: starts tests, applies limits and decides results. This
//! module prints nothing, and only sends events.

mod attempt;
mod booting;
mod cancel;
mod group_scope;
mod hooks;
pub mod nemesis;
mod options;
mod permits;
mod persistent_groups;
mod results;
mod retry;
mod scheduler;
pub(crate) mod shared;
mod tally;
mod worker;

pub(crate) use attempt::{DEFAULT_TIMETRAP, InheritedContext, scale_time_limit};
pub(crate) use cancel::CancelToken;
pub(crate) use group_scope::GroupScope;
pub(crate) use hooks::{HookRunner, OpenGroup};
pub(crate) use options::RunOptions;
pub(crate) use persistent_groups::{GroupsToClose, take_groups_to_close};
pub(crate) use results::ResultRecorder;
pub(crate) use scheduler::run;
