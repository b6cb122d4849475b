//! Starts `tests/fixtures/programs/differential`, a program that performs the steps in its
//! arguments and prints what it observes.

use std::path::PathBuf;

use peer::prelude::*;

use crate::peers::gone;

pub fn executable() -> PathBuf {
    crate::fixtures::executable("differential_subject")
}

/// Options for a peer that waits for a line of input, and then performs these steps.
pub fn performing(steps: &[impl AsRef<str>]) -> StartOptions {
    let mut arguments = vec!["input"];
    arguments.extend(steps.iter().map(AsRef::as_ref));
    StartOptions::new()
        .program(executable())
        .args(arguments)
        .clock(std::env::var_os("DIFFERENTIAL_CLOCKS").is_some())
        .input(Input::Fed)
        .ready(Ready::Line("ready"))
        .name(peer::random_name("subject"))
}

/// Starts an unlinked peer with the options of [`performing`], and asserts that it is traced.
pub async fn start_traced(steps: &[impl AsRef<str>]) -> Peer {
    let peer = peer::start(performing(steps)).await.unwrap();
    assert!(is_traced(&peer), "{}", proc_status(&peer));
    peer
}

/// Lets the peer perform its steps, and returns its output.
pub async fn perform(peer: &Peer) -> Vec<String> {
    peer.input("\n").unwrap();
    let reason = gone(peer).await;

    let lines: Vec<String> = peer
        .output()
        .iter()
        .map(|line| line.text().to_owned())
        .collect();
    assert_eq!(reason, Reason::Exited(0), "{lines:#?}");
    lines
}

/// The peer's file `/proc/PID/status`, or nothing if its process is gone.
pub fn proc_status(peer: &Peer) -> String {
    let pid = peer.os_pid().unwrap();
    std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default()
}

pub fn is_traced(peer: &Peer) -> bool {
    !proc_status(peer).contains("TracerPid:\t0")
}
