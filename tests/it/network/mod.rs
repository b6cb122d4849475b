// Test networks: their nodes, their clients and their faults.
//
// `main.rs` includes this file in a group.

mod child_processes;
mod clients;
pub(crate) mod etcd;
mod faults;
mod groups;
mod other_machines;
mod peers;
mod postgres;
mod redis;
mod refused;
mod reports;
mod runners;
mod seccomp;
mod survival;
