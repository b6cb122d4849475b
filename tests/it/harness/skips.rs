//! A skip is visible, and `PEER_FAIL_ON_SKIP` turns it into a failure. `ci::nextest` checks the
//! same under nextest.

use peer::peer_test;
use support::fixtures::suite;
use support::run;
use support::runs::{MAIN_SUITE, STOCK_SUITE};

use super::assertions::assert_lacks;
use super::suites::{main_suite, run_both, stock_suite};

#[peer_test]
fn a_skip_shows_its_reason_and_fails_on_request() {
    let no_device = "there is no tun device here";
    for (target, test, why) in [
        (STOCK_SUITE, "cases::skips_itself", no_device),
        (STOCK_SUITE, "rounds::skips_once", "not twice"),
        (MAIN_SUITE, "cases::skips_itself", no_device),
    ] {
        let mut command = suite(target, &["--exact", test]);
        run(command.env("PEER_FAIL_ON_SKIP", "No"))
            .passed()
            .says(&[why]);

        let ran = run(command.env("PEER_FAIL_ON_SKIP", "1")).failed();
        ran.says(&[&format!("PEER_FAIL_ON_SKIP forbids this skip: {why}")]);
        assert_lacks(&ran.text(), "peer::skip(");
    }
}

#[peer_test]
fn skips_of_inits_and_ranks_fail_on_request() {
    for filter in ["inits::skips", "everywhere::skip"] {
        let mut command = main_suite(&[filter]);
        run(&mut command).passed();

        let ran = run(command.env("PEER_FAIL_ON_SKIP", "1")).failed();
        // The space rules out the assignment in the `rerun:` line.
        ran.says(&["PEER_FAIL_ON_SKIP "]);
    }
}

#[peer_test]
fn an_ignored_test_is_no_skip() {
    run(main_suite(&["cases::is_ignored"]).env("PEER_FAIL_ON_SKIP", "1"))
        .passed()
        .says(&["1 ignored"]);
}

#[peer_test]
fn a_skip_is_no_failure_even_with_should_panic() {
    let arguments = ["--exact", "cases::skips_itself"];
    let [under_main, under_libtest] = run_both(&arguments);
    under_main.passed().says(&[
        "ignored, there is no tun device here",
        "0 passed; 0 failed; 1 ignored",
    ]);
    under_libtest.passed().says(&[
        "cases::skips_itself - should panic ... ok",
        "1 passed; 0 failed",
    ]);

    run(stock_suite(&arguments).arg("--show-output"))
        .passed()
        .says(&["[peer] `cases::skips_itself` skipped: there is no tun device here\n"]);
}
