//! What a host receives before its first node starts. The checks are in the subjects, because each
//! of them uploads its executable to an empty cache.

use peer::prelude::*;
use support::installed::{installed, skip_unavailable};
use support::needs;
use support::{Harness, command, run};

use super::subjects::assert_passes;

/// Runs a subject whose hosts are mount namespaces. Ignores the test where those are refused.
#[track_caller]
fn check_upload(subject: &str) {
    needs::root("change mounts");
    installed("mount", "mount");
    if run(command("unshare").args(["--mount", "true"])).code != Some(0) {
        skip_unavailable("mount namespaces are refused, as in a container without privileges");
    }

    assert_passes(Harness::Main.subject_without_limit(&format!("hosts::upload::{subject}")));
}

#[peer_test]
fn a_host_that_has_the_libraries_gets_only_the_compressed_executable() {
    installed("zstd", "zstd");
    check_upload("a_host_that_has_the_libraries_gets_only_the_compressed_executable");
}

#[peer_test]
fn a_host_that_lacks_a_library_gets_it() {
    check_upload("a_host_that_lacks_a_library_gets_it");
}

#[peer_test]
fn a_host_with_an_old_library_gets_ours() {
    check_upload("a_host_with_an_old_library_gets_ours");
}

#[peer_test]
fn a_host_of_another_architecture_gets_nothing() {
    check_upload("a_host_of_another_architecture_gets_nothing");
}

#[peer_test]
fn an_unusable_cache_has_its_hint() {
    check_upload("an_unusable_cache_has_its_hint");
}

#[peer_test]
fn a_user_without_a_home_has_a_temporary_cache() {
    check_upload("a_user_without_a_home_has_a_temporary_cache");
}

#[peer_test]
fn a_server_runs_with_a_noexec_tmp_and_a_read_only_one_has_its_hint() {
    check_upload("a_server_runs_with_a_noexec_tmp_and_a_read_only_one_has_its_hint");
}

#[peer_test]
fn the_cache_evicts_by_age_and_size_and_keeps_builds_in_use() {
    check_upload("the_cache_evicts_by_age_and_size_and_keeps_builds_in_use");
}
