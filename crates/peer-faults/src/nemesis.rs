//! Injects a seeded schedule of faults while a workload runs. See [`Nemesis`].
//!
//! Needs the feature `faults`.

// A run passes through these modules:
//
// 1. `builder` takes the settings of the test. It gets a `schedule` from `drawing`, or has `file`
//    parse one.
// 2. `player` plays that schedule. Its `scheduler` decides when each fault begins and ends, and
//    waits for `recovery` and for the end of `outages` and `partial_outages` between faults. Its
//    `runner` has `nodes` inject and heal each fault.
// 3. `trial` records each `injection`, for the report, the shrinker and the campaign. `coverage`
//    and `untested` warn of the faults that tested nothing.

mod builder;
mod coverage;
mod custom;
mod dice;
pub(crate) mod drawing;
mod fault;
pub(crate) mod file;
mod injection;
mod invalid_fault;
mod nodes;
mod outages;
mod partial_outages;
mod player;
mod recovery;
mod resolved_target;
mod runner;
mod schedule;
mod scheduler;
mod settings;
mod timeline;
mod trial;
mod untested;
mod words;

pub use builder::Nemesis;
pub(crate) use drawing::guide::Guide;
pub(crate) use drawing::round_events::RoundEvents;
pub use fault::Fault;
pub(crate) use injection::{Circumstances, Injection};
pub(crate) use schedule::Schedule;
pub(crate) use settings::{DEFAULT_SHRINK_TIME, PLAYED_FILE, SCHEDULE_FILE, shrink_limit};
pub(crate) use trial::{
    CampaignEligibility, CampaignRound, NemesisFailure, Plan, Trial, watch_histories,
};
pub(crate) use untested::{RoundEffects, UntestedFaults};
