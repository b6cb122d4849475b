//! Power loss and the other faults of a disk.
//!
//! `DISK_ROUNDS=100` cuts the power of each database that many times, and `DISK_SEED` selects other
//! moments. `DISK_STATES=5000` explores at least that many crash states of SQLite.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "tests"
)]

mod calls;
mod databases;
mod etcd;
mod exploration;
mod faults;
mod large;
mod lifecycle;
mod model;
mod nemesis;
mod outside;
mod random;
mod reports;
mod rounds;
mod shell;
mod sqlite;
mod torn;
mod unfinished;

use peer::prelude::*;

#[init_per_suite]
async fn the_kernel_allows_disks() {
    let error = match ct_peer!({ disk: true }).await {
        Ok(node) => return node.stop().await.unwrap(),
        Err(error) => error,
    };
    let is_refused = error.is_bad_option() || error.to_string().contains("the kernel refuses");
    assert!(is_refused, "{error}");
    support::installed::skip_unavailable(error.to_string());
}

peer::main!();
