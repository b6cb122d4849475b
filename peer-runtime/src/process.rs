//! Starts and stops processes. Contains the keeper, the keeper's client in the origin, command-line construction, and
//! support for other hosts.

pub(crate) mod client;
pub(crate) mod host;
pub(crate) mod keeper;
pub(crate) mod launch;
