//! The messages to keepers and relays, HTTP probes, and the first edition of the node protocol. This code does no I/O.

pub(crate) mod first_edition;
pub(crate) mod http;
pub(crate) mod keeper;
#[cfg(test)]
mod pinned;
#[cfg(hosts)]
pub(crate) mod relay;
