//! Starts and ends processes: the keeper, its client in the origin, command lines and other hosts.

pub(crate) mod client;
pub(crate) mod host;
pub(crate) mod keeper;
pub(crate) mod launch;
