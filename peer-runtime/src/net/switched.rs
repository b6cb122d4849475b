//! The implementation of networks, for builds with the feature `faults`.

mod protocol;
pub(crate) mod rule;
pub(crate) mod subnet;
pub(crate) mod switch;

mod forward;
mod joining;
mod network;
mod of_scope;
pub(crate) mod session;
mod start;
mod traffic;

pub(crate) use joining::{connect_from, enter};
pub(crate) use of_scope::ScopeNetwork;
pub(crate) use switch::serve_if_asked;
