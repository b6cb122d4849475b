//! The start options, the events that a peer reports, and the rules that decide whether an incident fails the test.

pub(crate) mod answer;
pub(crate) mod ending;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod incident;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod incidents;
pub mod loan;
pub mod look;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod observation;
pub mod options;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod owner;
pub(crate) mod peer_ip;
pub(crate) mod teardown;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod unexpected_exit;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod verdict;
pub mod warning;
