//! The switch: the process that owns the namespaces of a network, and forwards all frames between them.

mod capture;
pub(crate) mod forwarder;
pub(crate) mod frame;
mod link;
mod serve;
#[cfg(test)]
mod tests;

pub(crate) use serve::serve_if_asked;
