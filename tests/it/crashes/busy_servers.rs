//! The late crash of a shared server that is never idle fails the run.

use peer::prelude::*;
use support::{Folder, Harness, Ran, command, run, test_name};

/// Runs the subjects whose names begin with these prefixes, one after the other.
fn run_subjects(prefixes: &[&str]) -> Ran {
    let folder = Folder::new();
    let mut subjects = command(Harness::Libtest.executable());
    subjects.args(["--test-threads=1", "--show-output"]);
    for prefix in prefixes {
        subjects.arg(test_name(module_path!(), prefix));
    }
    run(subjects.env("POISON", folder.path("poison")))
}

#[peer_test]
fn a_late_crash_after_the_last_test_fails_the_run() {
    let ran = run_subjects(&["a_uses", "b_poisons"]).failed();
    ran.says(&["running 2 tests", &Reason::Exited(3).to_string()]);
}

#[peer_test]
fn the_next_test_cannot_excuse_a_late_crash() {
    let ran = run_subjects(&["a_uses", "b_poisons", "c_ignores"]).failed();
    ran.says(&["running 3 tests", &Reason::Exited(3).to_string()]);
}
