//! Injects a seeded schedule of faults while a workload runs. See [`Nemesis`].
//!
//! Needs the feature `faults`.

mod bad_fault;
mod builder;
mod conductor;
mod coverage;
mod custom;
mod dice;
pub(crate) mod drawing;
mod fault;
pub(crate) mod file;
mod injection;
mod nodes;
mod player;
mod recovery;
mod schedule;
mod settings;
mod timeline;
mod trial;
mod untested;
mod words;

pub use builder::Nemesis;
pub(crate) use drawing::guide::Guide;
pub(crate) use drawing::sightings::Sightings;
pub use fault::Fault;
pub(crate) use injection::Injection;
pub(crate) use schedule::Schedule;
pub(crate) use settings::{PLAYED_FILE, SCHEDULE_FILE, SHRINK, shrink_limit};
pub(crate) use trial::{Fitness, Hunt, Plan, Trial, watch_histories};
pub(crate) use untested::{Effects, Untested};
