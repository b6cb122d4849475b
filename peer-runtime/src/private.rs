//! Everything that generated code uses. Not public API: it changes without notice.

pub use peer_node::__private::*;

pub use crate::api::options::{Argument, Connection, Crashes, Displayed, PeerDown, StartOptions};
pub use crate::api::warning::Warning;
#[cfg(feature = "harness")]
pub use crate::harness::main;
#[cfg(feature = "test")]
pub use crate::harness::{
    Body, BodyFuture, Flavor, FromInputs, GROUPS, Group, HOOKS, Hook, HookFuture, Infallible, Inputs, Kind, Leaks,
    Moment, Repeat, Requirement, Returned, Role, ShouldPanic, TESTS, Test, Until, ct_peer_or_skip, ended, outcome, run,
    run_test, synchronous,
};
pub use crate::scope::{ct_peer, ct_peer_name, ct_peer_name_of};
