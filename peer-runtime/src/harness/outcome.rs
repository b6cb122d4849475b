//! The outcomes of tests and hooks, as data.

mod attempt;
mod collect;
mod errors;
mod evidence;
pub(crate) mod files;
mod finished;
mod first_cause;
mod incidents;
pub(crate) mod node_facts;
mod node_panics;
mod peers;
mod place;
mod problem;
mod rank_failure;
mod ranking;
pub(crate) mod replay;
mod report;
pub(crate) mod verdict;

pub(crate) use attempt::AttemptOutcome;
pub(crate) use errors::{claim_panic, not_booted, returned};
pub(crate) use evidence::{Call, Panic};
pub(crate) use finished::{Finished, Subject};
pub(crate) use first_cause::{Class, Counted, Finding, FirstCause};
pub(crate) use incidents::{Consequences, Ended};
pub(crate) use peers::Peers;
pub(crate) use place::{Place, RunningFunction};
pub(crate) use problem::{ErrorProblem, PanicProblem, Problem};
pub(crate) use rank_failure::{RankCause, RankFailure};
pub(crate) use ranking::Diagnosis;
pub(crate) use report::{Attempt, Blocked, Declaration, Report, Unit};
pub(crate) use verdict::{ShouldPanic, SkippedBy, Verdict};
