//! Injects a seeded schedule of faults while a workload runs. See [`Nemesis`].
//!
//! Needs the feature `faults`.

mod builder;
mod crashes;
mod fault;
pub(crate) mod file;
mod inject;
mod player;
mod schedule;
mod settings;
pub(crate) mod shrink;
mod trial;

pub use builder::Nemesis;
pub use fault::Fault;
pub(crate) use schedule::Schedule;
pub(crate) use settings::{SCHEDULE_FILE, shrink_limit};
pub(crate) use trial::{Played, Trial, watch_histories};
