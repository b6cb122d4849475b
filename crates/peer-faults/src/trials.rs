//! Runs the attempts of a test with a nemesis: one at a time, again to shrink a schedule, or in the
//! rounds of a campaign.
//!
//! Each of these runs needs fresh nodes, so the whole attempt is repeated. It receives its seed or
//! its schedule in its `Trial`.

mod agenda;
pub(crate) mod attempt;
pub(crate) mod campaign;
mod cause;
mod evidence;
mod rerun;
mod shrinking;
mod tally;

pub(crate) use attempt::attempt;
pub(crate) use campaign::campaign;
pub(crate) use evidence::add_evidence;
