//! Ties the test networks of `peer-switch` to scopes and peers.

pub(crate) mod joining;
mod proxy;
pub(crate) mod session;
pub(crate) mod start;
