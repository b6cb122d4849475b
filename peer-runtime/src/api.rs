//! The start options, the events that a peer reports, and the rules that decide whether a peer's exit fails the test.

pub(crate) mod look;
pub(crate) mod observation;
pub(crate) mod options;
pub(crate) mod owner;
pub(crate) mod peer_ip;
pub(crate) mod unexpected_exit;
pub(crate) mod verdict;
