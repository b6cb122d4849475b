//! The nemesis: random faults, schedules and campaigns. `examples/raft` tests it on planted bugs.

mod busy_clients;
mod campaigns;
mod clocks;
mod custom_faults;
mod damaged_files;
mod disks;
pub(crate) mod failed_run;
mod faults;
mod mistakes;
mod network;
mod objects;
mod outages;
mod overlaps;
mod recovery;
mod replay;
mod roles;
mod shrinking;
mod stalled_objects;
mod triggers;
