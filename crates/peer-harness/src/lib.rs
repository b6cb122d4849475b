//! Implementation detail of the `peer` crate: the test harness.
//!
//! Use this crate only through the `peer` crate, because this crate's interface changes without notice.
//!
//! The core modules are layered in this order: `declare`, `plan`, `outcome`, `event`, `run`. None of them imports a
//! later one. `report` turns events into text. `cli` and `single` connect `run` with `report`. `plain_test` supports the
//! tests that libtest runs itself, and `ending` cleans up at process exit.

mod awaits;
mod boots;
#[cfg(feature = "harness")]
mod bundle;
#[cfg(feature = "harness")]
mod cli;
mod cluster;
mod concurrent;
mod declare;
mod ending;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod event;
mod everywhere;
mod fixture_host;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod outcome;
mod plain_test;
mod plan;
#[cfg(feature = "harness")]
mod quit;
mod registration;
mod report;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod rerun;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod run;
mod runner;
mod running;
mod scenario;
mod selection;
mod settings;
mod shared_call;
mod single;
mod skip;
mod stock;
mod termination;
mod variables;

pub use cluster::cluster;
pub use declare::{Member, Rank, TestStatus};
pub use scenario::{ScenarioResult, scenario};
pub use shared_call::claim_output;
pub use skip::{comment, skip};

/// Everything of this crate that generated code uses. Not public API: it changes without notice.
#[doc(hidden)]
pub mod private {
    pub use peer_report::verdict::ShouldPanic;

    #[cfg(feature = "harness")]
    pub use crate::cli::main;
    pub use crate::declare::{
        Body, BodyFuture, Flavor, FromInputs, GROUPS, Group, HOOKS, Hook, HookFuture, Infallible, Inputs, Kind, Leaks,
        Moment, Repeat, Requirement, Returned, Role, TESTS, Test, Until, ended, outcome, run, synchronous,
    };
    pub use crate::declare::{SHARED, SharedFunction, SharedResult, SharedValue, decode_argument, encode_argument};
    pub use crate::shared_call::call_shared;
    pub use crate::skip::ct_peer_or_skip;
    pub use crate::stock::run_test;
}
