//! Starts and stops processes. Contains the origin's client of the keeper, command-line construction, and support for
//! other hosts.

pub mod client;
pub mod host;
pub mod launch;
pub mod run;
