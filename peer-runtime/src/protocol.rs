//! The whole contract between an origin and a node: frames, connections and remote functions.

#[cfg(feature = "erlang")]
pub(crate) mod erlang;
pub(crate) mod link;
pub(crate) mod registry;
pub(crate) mod wire;
