//! The start options, the events that a peer reports, and the rules that decide whether an incident fails the test.

pub(crate) mod answer;
pub(crate) mod ending;
pub(crate) mod incident;
pub(crate) mod incidents;
pub(crate) mod look;
pub(crate) mod observation;
pub(crate) mod options;
pub(crate) mod owner;
pub(crate) mod peer_ip;
pub(crate) mod unexpected_exit;
pub(crate) mod verdict;
pub(crate) mod warning;
