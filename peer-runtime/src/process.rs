//! Starts and stops processes. Contains the origin's client of the keeper, command-line construction, and support for
//! other hosts.
//!
//! These parts are modules and not crates. The keeper's client shares its `Process` with the client of other hosts, and
//! traces the processes that it starts. Other hosts use much of the origin's private state, and cost nothing without
//! their feature.

pub mod client;
pub mod host;
pub mod launch;
pub mod run;
