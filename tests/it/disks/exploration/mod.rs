//! The exploration of the crash states that a workload can leave on its disk.

mod findings;
mod misuse;
mod reports;
mod sqlite;
mod states;
