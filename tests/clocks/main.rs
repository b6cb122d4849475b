//! Skipped time and the faults of wall clocks. CI runs this executable as an ordinary user, so it
//! needs no file of the repository.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "tests"
)]

mod alarms;
mod dropped_runs;
mod escapes;
mod etcd;
mod faults;
mod healthy;
mod jobs;
mod nemesis;
mod reports;
mod runtimes;
mod servers;
mod skips;
mod sleepers;
mod starts;
mod subject;
mod true_time;
mod waits;
mod work;

use peer::prelude::*;

#[init_per_suite]
async fn the_machine_allows_clocks() {
    // This process is a peer with a clock, and so cannot give one to its own peers.
    if std::env::var_os("IS_SERVER").is_some() {
        return;
    }
    let error = match ct_peer!({ clock: true }).await {
        Ok(node) => return node.stop().await.unwrap(),
        Err(error) => error,
    };
    let is_refused = error.is_bad_option() || error.to_string().contains("the kernel refuses");
    assert!(is_refused, "{error}");
    support::installed::skip_unavailable(error.to_string());
}

peer::main!();
