//! Injects a seeded schedule of faults while a workload runs. See [`Nemesis`].
//!
//! Needs the feature `faults`.

mod bad_fault;
mod board;
mod builder;
mod cluster;
mod combination;
mod conductor;
mod coverage;
mod crashes;
mod custom;
mod damage;
mod defaults;
mod dice;
mod evidence;
mod fault;
pub(crate) mod file;
mod guide;
mod holds;
mod inject;
mod injection;
mod member;
mod menu;
mod player;
mod recovery;
mod roles;
mod schedule;
mod settings;
pub(crate) mod shrink;
mod sightings;
mod timeline;
mod trial;
mod triggers;
mod untested;
mod variation;
mod words;

pub use builder::Nemesis;
pub use fault::Fault;
pub(crate) use guide::Guide;
pub(crate) use injection::Injection;
pub(crate) use schedule::Schedule;
pub(crate) use settings::{PLAYED_FILE, SCHEDULE_FILE, SHRINK, shrink_limit};
pub(crate) use sightings::Sightings;
pub(crate) use trial::{Fitness, Hunt, Plan, Trial, watch_histories};
pub(crate) use untested::{Effects, Untested};
