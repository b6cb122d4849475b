//! Starts and stops processes. Contains the keeper, which is the supervisor process that spawns all peers. Also
//! contains the origin's client of the keeper, command-line construction, and support for other hosts.

pub(crate) mod client;
pub(crate) mod host;
pub(crate) mod keeper;
pub(crate) mod launch;
