// Power loss and the other faults of a disk. `main.rs` includes this file in a group.
//
// `DISK_ROUNDS=100` cuts the power of each database that many times, and `DISK_SEED` selects other
// moments. They also apply to the tests of random changes. `DISK_STATES=5000` explores at least
// that many crash states of SQLite.

mod databases;
mod dropped_pages;
mod durability;
mod etcd;
mod exploration;
mod faults;
mod large_files;
mod lifecycle;
mod outside_files;
mod random_changes;
mod reports;
mod rounds;
mod system_calls;
mod torn;
mod unfinished_syncs;
