//! Heartbeats on connections that can be half-open.

use peer::prelude::*;
use support::{run, under_libtest};

/// Runs a subject with a heartbeat every second instead of every five seconds.
#[track_caller]
fn assert_passes_with_fast_heartbeats(subject: &str) {
    let ran = run(under_libtest!(subject).env("PEER_INTERNAL_HEARTBEAT_MS", "1000"));
    ran.passed().says(&["1 passed"]);
}

#[peer_test]
fn a_node_without_heartbeats_is_abandoned() {
    assert_passes_with_fast_heartbeats("silent_node");
}

#[peer_test]
fn a_loopback_link_needs_no_heartbeats() {
    assert_passes_with_fast_heartbeats("silent_node_on_loopback");
}

#[peer_test]
fn a_paused_node_is_not_abandoned() {
    assert_passes_with_fast_heartbeats("paused_node");
}
