//! Histories and the nemesis. `tests/porcupine` compares verdicts with another checker, and
//! `examples/raft` has planted bugs.
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

mod campaigns;
mod custom;
mod faults;
mod files;
mod future_sizes;
mod histories;
mod lanes;
mod page;
mod recovery;
mod reports;
mod roles;
mod saved;
mod triggers;
mod workloads;

peer::main!();
