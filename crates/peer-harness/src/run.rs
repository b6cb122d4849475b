//! Runs the tree of groups, hooks and tests: starts tests, applies limits and decides results. This
//! module prints nothing, and only sends events.
//!
//! `scheduler` walks the tree, and `hooks` opens and closes its groups. For each test,
//! `test_rounds` runs the rounds, `retry` the attempts of one round, and `attempt` one of those.
//! The user's tests and hooks run on the thread of a `worker`, so that they can be abandoned.

mod attempt;
mod booting;
mod cancel;
mod group_scope;
mod hooks;
mod inherited;
pub mod nemesis;
mod options;
mod permits;
mod persistent_groups;
mod results;
mod retry;
mod scheduler;
pub(crate) mod shared;
mod tally;
mod test_rounds;
mod worker;
mod worker_thread;

pub(crate) use cancel::CancelToken;
pub(crate) use group_scope::GroupScope;
pub(crate) use hooks::{GroupUsage, HookRunner, OpenGroup};
pub(crate) use inherited::{DEFAULT_TIMETRAP, InheritedContext, scale_time_limit};
pub(crate) use options::RunOptions;
pub(crate) use persistent_groups::{GroupsToClose, take_groups_to_close};
pub(crate) use results::ResultRecorder;
pub(crate) use scheduler::run;
