//! Tests that need a program besides Rust and the C linker: real servers, cargo-nextest, a
//! validator.
//!
//! `peer::main!()` runs them: it reports a test whose program is missing as ignored, with the name
//! of the package.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests"
)]

mod ci;
mod facts;
mod gdb;
mod leftovers;
mod memory;
mod mounts;
mod nextest;
mod pages;
mod pid_namespaces;
mod postgres;
mod redis;
mod reused_pids;
mod sbin;
mod schema;
mod servers;
mod tools;
mod tutorial;
mod users;

/// Removes the limit for the boot of a server.
fn patient(options: peer::StartOptions) -> peer::StartOptions {
    options.wait_boot(peer::WaitBoot::For(peer::UNLIMITED))
}

peer::main!();
