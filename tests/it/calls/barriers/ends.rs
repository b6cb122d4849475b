//! The end of a test while nodes wait at barriers, and what its report says about them.

use peer::prelude::*;
use support::dumps::{bundles, dumping};
use support::outcomes::failed_summary;
use support::{Folder, run, says, under_libtest};

#[peer_test]
fn the_end_of_the_test_ends_all_waits() {
    let folder = Folder::new();
    let subject = under_libtest!("fails_while_nodes_wait");
    let ran = run(&mut dumping(subject, &folder)).failed();
    ran.says(&[
        "the scope of calls::barriers::ends::fails_while_nodes_wait has ended: the test failed",
    ]);

    // Both nodes were still waiting when the test ended.
    let [(_, summary)] = bundles(&folder);
    let nodes = &summary["nodes"];
    let of_both_nodes = |field| format!("{} {}", nodes[0][field], nodes[1][field]);
    says(of_both_nodes("barriers"), &["other", "loaded"]);
    says(
        of_both_nodes("calls"),
        &["under_libtest::calls::barriers::ends::wait_at_other"],
    );
}

#[peer_test]
fn a_test_that_hangs_at_a_barrier_says_so() {
    let summary = failed_summary(&mut under_libtest!("hangs_at_a_barrier"));
    says(&summary["barriers"], &["loaded"]);
    assert_eq!(summary["verdict"], "timed_out");
}

#[peer_test]
fn a_broken_link_is_reported_before_the_barrier() {
    let summary = failed_summary(&mut under_libtest!("is_taken_down_at_a_barrier"));
    says(&summary["cause"], &[&Reason::Exited(3).to_string()]);
    assert_eq!(summary["verdict"], "failed", "{summary}");
    // The error of the barrier would have the location of its `?`.
    assert!(summary["location"].is_null(), "{summary}");
}
