//! How panics are reported, and `#[should_panic]`.

use peer::peer_test;
use support::dumps::location_in;
use support::runs::assert_has_line;
use support::{run, says};

use super::assertions::{assert_lacks, assert_occurs};
use super::scenario::compare_in_order;
use super::suites::{both_suites, main_suite, run_both};

#[peer_test]
fn a_panic_is_reported_with_its_test() {
    let ran = compare_in_order("panics", &["--skip=fails_after_many"]).failed();

    // Standard error has only the panic that belongs to no test.
    assert_occurs(&ran.stderr, "panicked at", 1);
    ran.says(&["\nthread 'elsewhere'", "on another thread"]);
}

#[peer_test]
fn a_report_keeps_the_last_of_many_panics() {
    let ran = run(&mut main_suite(&["--exact", "panics::fails_after_many"])).failed();
    ran.says(&["  no quorum at last\n", "(45 earlier panics were dropped)"]);
    assert_occurs(&ran.stdout, "  of three", 255);
}

#[peer_test]
fn a_backtrace_has_no_frames_of_peer() {
    let ran = run(main_suite(&["--exact", "panics::fails_by_itself"]).env("RUST_BACKTRACE", "1"));
    ran.says(&[
        "  no quorum\n  of three\n  backtrace:\n",
        "suite_main::panics::ask_for_a_quorum\n",
    ]);
    for own_crate in ["peer_runtime::", "peer_node::", "peer_base::"] {
        assert_lacks(&ran.text(), own_crate);
    }
}

#[peer_test]
fn nocapture_shows_a_panic_that_is_caught() {
    let arguments = ["--exact", "panics::catches_it", "--nocapture"];
    let ran = run(&mut main_suite(&arguments)).passed();
    says(
        &ran.stderr,
        &["panicked at tests/fixtures/suites/main/panics.rs:"],
    );
}

#[peer_test]
fn should_panic_works_with_and_without_a_message() {
    let location = location_in("main/cases.rs", &["async fn does_not_panic"]);
    for ran in run_both(&["--exact", "cases::does_not_panic"]) {
        ran.failed().says(&["0 passed; 1 failed", &location]);
    }
    for ran in run_both(&["--exact", "cases::panics_otherwise"]) {
        ran.failed().says(&["something else", "no quorum"]);
    }

    // A time-out is not the expected panic.
    let test = "cases::takes_too_long_to_panic";
    for ran in run_both(&["--exact", test]) {
        assert_has_line(&ran.failed().text(), &[test, "300ms"]);
    }
}

#[peer_test]
fn a_hook_that_panics_is_not_the_panic_that_a_test_should_end_with() {
    for mut command in both_suites(&["--exact", "cases::below_a_panic::should_panic"]) {
        run(command.env("NEXTEST", "1"))
            .failed()
            .says(&["below_a_panic::init_per_group`", "no disk"]);
    }
}
