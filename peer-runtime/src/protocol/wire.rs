//! Message formats: the messages to relays, the responses to HTTP readiness checks, and an older variant of
//! the node protocol. This code does no I/O.

pub(crate) mod first_edition;
pub(crate) mod greetings;
pub(crate) mod http;
#[cfg(test)]
mod pinned;
#[cfg(hosts)]
pub(crate) mod relay;
