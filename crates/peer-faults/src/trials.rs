//! Runs the attempts of a test with a nemesis: one at a time, again to shrink a schedule, or in the
//! rounds of a campaign.
//!
//! Each of these runs needs fresh nodes, so the whole attempt is repeated. A run receives its seed
//! or its schedule in its `Trial`, in which the nemesis and the histories also record what happens.
//!
//! | module | job |
//! |---|---|
//! | `run` | runs the test once |
//! | `cause` | decides whether two runs have failed for the same reason |
//! | `evidence` | adds the schedule and the histories to the outcome of a failure |
//! | `shrinking` | makes the runs that shrink the schedule of one failure |
//! | `other_failure` | decides whether another failure of such a run shows a defect |
//! | `attempt` | the entry point without `PEER_CAMPAIGN` |
//! | `campaign` | the entry point with `PEER_CAMPAIGN`; it uses `tally` and `shrink_queue` |
//! | `shrink_share` | limits how much of a campaign goes to shrinking |

pub(crate) mod attempt;
pub(crate) mod campaign;
mod cause;
mod evidence;
mod other_failure;
mod run;
mod shrink_queue;
mod shrink_share;
mod shrinking;
mod tally;

pub(crate) use attempt::run_attempt;
pub(crate) use campaign::run_campaign;
pub(crate) use evidence::add_evidence;
