//! Injects a seeded schedule of faults while a workload runs. See [`Nemesis`].
//!
//! Needs the feature `faults`.

mod board;
mod builder;
mod cluster;
mod coverage;
mod crashes;
mod custom;
mod damage;
mod dice;
mod evidence;
mod fault;
pub(crate) mod file;
mod holds;
mod inject;
mod member;
mod menu;
mod player;
mod recovery;
mod schedule;
mod settings;
pub(crate) mod shrink;
mod timeline;
mod trial;
mod words;

pub use builder::Nemesis;
pub use fault::Fault;
pub(crate) use schedule::Schedule;
pub(crate) use settings::{SCHEDULE_FILE, shrink_limit};
pub(crate) use trial::{Played, Trial, watch_histories};
