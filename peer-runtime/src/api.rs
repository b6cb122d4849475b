//! The start options, the events that a peer reports to its owner, and the verdict on the exit of a peer.

pub(crate) mod look;
pub(crate) mod observation;
pub(crate) mod options;
pub(crate) mod owner;
pub(crate) mod peer_ip;
pub(crate) mod unexpected_exit;
pub(crate) mod verdict;
