//! The start options, the events that a peer reports, and the rules that decide whether an incident fails the test.

pub(crate) mod answer;
pub(crate) mod ending;
pub mod incident;
pub mod incidents;
pub mod look;
pub mod observation;
pub mod options;
pub mod owner;
pub(crate) mod peer_ip;
pub mod unexpected_exit;
pub mod verdict;
pub mod warning;
