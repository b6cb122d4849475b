//! The outcomes of tests and hooks, as data.
//!
//! These modules ask the scope and the peers, and `finished` ends with a `Report`, from which all
//! formats are made. Errors and panics become data when they fail the test. Only backtraces are
//! resolved later, and only if they are reported.

mod attempt;
#[cfg(feature = "harness")]
mod bundle_facts;
mod collect;
#[cfg(feature = "harness")]
mod dumps;
mod errors;
mod finished;
mod incidents;
mod node_panics;
mod peers;
mod readings;
mod remote;
mod standings;

pub use attempt::AttemptOutcome;
pub(crate) use errors::{Raised, claim_panic, not_booted, returned};
pub(crate) use finished::{Finished, Subject};
pub(crate) use incidents::{Consequences, Ended};
pub(crate) use peers::Peers;
pub(crate) use remote::Remote;
