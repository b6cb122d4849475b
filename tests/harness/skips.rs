//! A skip is visible, and `PEER_FAIL_ON_SKIP` turns it into a failure. `tests/programs` checks the
//! same under nextest.

use support::suite::{executable, suite};
use support::{command, run};

#[test]
fn a_skip_shows_its_reason_and_fails_on_request() {
    let (stock, tun) = (
        executable("suite_main_stock"),
        "there is no tun device here",
    );
    for (exe, test, why) in [
        (&stock, "cases::skips_itself", tun),
        (&stock, "rounds::skips_once", "not twice"),
        (&executable("suite_main"), "cases::skips_itself", tun),
    ] {
        let with = |value| {
            run(command(exe)
                .args(["--ignored", "--exact", test])
                .env("PEER_FAIL_ON_SKIP", value))
        };
        with("No").passed().says(&[why]);
        let failed = with("1").failed();
        failed.says(&[&format!("PEER_FAIL_ON_SKIP forbids this skip: {why}")]);
        assert!(!failed.text().contains("peer::skip("), "{}", failed.text());
    }
}

#[test]
fn skips_of_inits_and_ranks_fail_on_request() {
    for filter in ["inits::skips", "everywhere::skip"] {
        run(&mut suite("suite_groups", &[filter, "--include-ignored"])).passed();
        run(suite("suite_groups", &[filter, "--include-ignored"]).env("PEER_FAIL_ON_SKIP", "1"))
            .failed()
            // The space rules out the assignment in the `rerun:` line.
            .says(&["PEER_FAIL_ON_SKIP "]);
    }
}

#[test]
fn an_ignored_test_is_no_skip() {
    run(suite("suite_main", &["cases::skips_itself"]).env("PEER_FAIL_ON_SKIP", "1"))
        .passed()
        .says(&["1 ignored"]);
}

#[test]
fn with_fail_fast_no_test_starts_after_a_failure() {
    let arguments = [
        "--ignored",
        "--test-threads=1",
        "fails_by_assertion",
        "fails_at_question_mark",
    ];
    run(&mut suite("suite_main", &arguments))
        .failed()
        .says(&["2 failed"]);
    run(suite("suite_main", &arguments).arg("--fail-fast"))
        .failed()
        .says(&["0 passed; 1 failed"]);
}
