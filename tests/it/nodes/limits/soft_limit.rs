//! A low soft limit on open files: the test process and its keeper make room, and peers keep the
//! limit.

use peer::prelude::*;
use support::{run, test_name};

use super::under_ulimit;

#[track_caller]
fn assert_passes_with(soft_limit: u64, subject: &str) {
    let subject = test_name(module_path!(), subject);
    run(&mut under_ulimit(&format!("-Sn {soft_limit}"), &subject)).passed();
}

#[peer_test]
fn a_low_soft_limit_fails_no_test_and_stays_the_limit_of_peers() {
    assert_passes_with(64, "peer_test_outgrows_64_descriptors");
    assert_passes_with(64, "plain_test_outgrows_64_descriptors");
}

#[peer_test]
fn a_test_that_fits_keeps_its_limit() {
    assert_passes_with(256, "fits_into_256_descriptors");
}
