//! Starts and stops processes. Contains the origin's client of the keeper, command-line construction, and support for
//! other hosts.

pub(crate) mod client;
pub(crate) mod host;
pub(crate) mod launch;
