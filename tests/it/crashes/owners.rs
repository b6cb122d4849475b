//! A policy covers only the peers that its scope owns.

use peer::prelude::*;
use support::warnings::{assert_silent, warnings};
use support::{Harness, Ran, command, root, run, says, under_libtest};

/// Runs the two subjects of a module at the same time, in strict mode. `way` is `crash` or `panic`.
fn run_together(module: &str, way: &str) -> Ran {
    run(command(Harness::Libtest.executable())
        .args(["--test-threads=2", &format!("crashes::owners::{module}::")])
        .current_dir(root())
        .env("WAY", way)
        .env("PEER_STRICT", "1")
        .env("PEER_JOBS", "64"))
}

#[peer_test]
fn a_test_cannot_ignore_the_crash_that_its_neighbour_causes() {
    for module in ["group", "in_pool"] {
        let ran = run_together(module, "crash").failed();
        ran.says(&["2 passed", &Reason::Exited(3).to_string()]);
    }
}

#[peer_test]
fn a_line_says_who_has_excused_the_warning_of_a_shared_peer() {
    for module in ["group", "in_static", "in_pool"] {
        let ran = run_together(module, "panic").passed();
        let excuse = format!("excused by `crashes::owners::{module}::lenient`");
        ran.says(&[&excuse, "no quorum"]);
    }
}

#[peer_test]
fn a_strict_test_answers_for_the_peers_of_a_pool() {
    let mut subject = under_libtest!("uses_a_global_pool");
    subject.env("WAY", "panic");
    run(&mut subject).failed().says(&["1 failed", "no quorum"]);

    // If the run may have other tests, the peer belongs to the executable.
    subject.arg("another_test");
    run(&mut subject).failed().says(&["1 passed", "no quorum"]);
}

#[peer_test]
fn the_crash_of_a_peer_of_a_node_counts_unless_that_node_reads_it() {
    let mut subject = under_libtest!("has_an_origin_as_its_node");
    subject.env("WAY", "crash");
    let ran = run(&mut subject).failed();
    ran.says(&[&Reason::Exited(3).to_string()]);

    assert_silent(run(subject.env("READS_STATUS", "1")));
}

#[peer_test]
fn the_warning_about_a_peer_of_a_node_reaches_the_test() {
    let mut subject = under_libtest!("has_a_node_with_a_warning");
    subject.env("EXCUSE", "none");
    let status = Reason::Exited(3).to_string();
    for (way, evidence) in [("panic", "no quorum"), ("crash", &status)] {
        let text = run(subject.env("WAY", way)).passed().text();
        let [warning] = warnings(&text)[..] else {
            panic!("expected one warning:\n{text}");
        };
        says(warning, &[&format!("({way})"), evidence]);
    }

    run(subject.env("PEER_STRICT", "1")).failed();
    for excuse in ["test", "option", "node"] {
        assert_silent(run(subject.env("EXCUSE", excuse)));
    }
}
