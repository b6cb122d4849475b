//! Test networks and their faults.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "tests"
)]

mod children;
mod clients;
mod etcd;
mod etcd_histories;
mod faults;
mod groups;
mod machines;
mod nemesis;
mod nemesis_sides;
mod peers;
mod postgres;
mod redis;
mod refused;
mod reports;
mod runners;
mod survival;
mod traffic;

#[peer::init_per_suite]
async fn needs_networks() -> peer::Result {
    support::network::require().await
}

peer::main!();
