//! Healthy programs behave alike under `std::process::Command` and as peers, and only real crashes
//! are reported.
//!
//! The program is `subject/main.rs`. Before a run of this target alone:
//! `cargo build --example differential_subject`. With `DIFFERENTIAL_CLOCKS=1`, each peer has a
//! clock of its own, without a fault.
#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

mod alike;
mod verdicts;

use std::path::PathBuf;

use peer::prelude::*;

fn subject() -> PathBuf {
    support::example("differential_subject")
}

/// Options for a peer that waits for a line of input, and then performs these steps.
fn performing(steps: &[impl AsRef<str>]) -> StartOptions {
    let options = StartOptions::new()
        .program(subject())
        .args(["input"].into_iter().chain(steps.iter().map(AsRef::as_ref)));
    let options = options.clock(std::env::var_os("DIFFERENTIAL_CLOCKS").is_some());
    options
        .input(peer::Input::Fed)
        .ready(Ready::Line("ready"))
        .name(peer::random_name("subject"))
}

fn status(peer: &Peer) -> String {
    std::fs::read_to_string(format!("/proc/{}/status", peer.os_pid().unwrap())).unwrap_or_default()
}
