//! The outcomes of tests and hooks, as data.

mod attempt;
mod collect;
mod evidence;
mod first_cause;
mod incidents;
pub(crate) mod node_facts;
mod node_panics;
mod peers;
mod problem;
mod rank_failure;
mod ranking;
pub(crate) mod replay;
mod verdict;

pub(crate) use attempt::{AttemptOutcome, Blocked};
pub(crate) use evidence::{Call, Panic};
pub(crate) use first_cause::{Class, Counted, Finding, FirstCause};
pub(crate) use incidents::{Consequences, Ended};
pub(crate) use peers::{FunctionPlace, Peers};
pub(crate) use problem::{PanicProblem, Problem};
pub(crate) use rank_failure::{RankCause, RankError, RankFailure};
pub(crate) use verdict::{SkippedBy, Verdict, passes};
