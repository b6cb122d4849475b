//! The cleanup of a host's directories and processes spares others that look alike.

use std::fs;
use std::path::Path;

use peer::prelude::*;
use support::installed::installed;
use support::namespaces::in_pid_namespace;
use support::{root, run, under_main};

use super::subjects::assert_passes;

#[peer_test]
fn the_cache_evicts_only_its_own_unused_builds() {
    installed("flock", "util-linux");
    assert_passes(under_main!("the_cache_evicts_only_its_own_unused_builds"));
}

#[peer_test]
fn a_relay_removes_only_the_directories_of_dead_relays() {
    assert_passes(under_main!(
        "a_relay_removes_only_the_directories_of_dead_relays"
    ));
}

/// A script that is appended to the common part of the guards. Its client ends, and a process that
/// is no child of the guard gets the client's pid.
const REUSED_PID: &str = r#"
sleep 1000 &
is_attached && echo "the client is attached"
kill $!
wait $!
sh -c 'echo $(($0 - 1)) >/proc/sys/kernel/ns_last_pid; sleep 1000 >/dev/null 2>&1 &' $!
kill -0 $! && echo "the pid is reused"
is_attached || echo "the stranger is not attached"
"#;

#[peer_test]
fn a_guard_does_not_take_a_reused_pid_for_its_client() -> peer::Result {
    let guard = fs::read_to_string(root().join("peer-runtime/src/hosts/command/guard.sh"))?;

    // The first process of the namespace adopts the stranger, so it must not be the guard.
    let mut shell = in_pid_namespace(Path::new("sh"));
    shell.args(["-c", r#"sh -c "$0" sh none name token; exit"#]);
    run(shell.arg(guard + REUSED_PID)).says(&[
        "the client is attached",
        "the pid is reused",
        "the stranger is not attached",
    ]);
    Ok(())
}
