//! The report of a graceful stop that panics, hangs or ends with an error status.

use peer::prelude::*;
use support::outcomes::{ANY, failed_summary, lines_like};
use support::{run, under_libtest, wording};

#[peer_test]
fn a_graceful_stop_that_fails_is_a_crash() {
    let file = "tests/fixtures/under_libtest/reports/causes/failed_stops.rs";
    for (way, end) in [
        ("panic", format!("{}: {ANY}{file}", Reason::Exited(101))),
        ("hang", format!("{}: it hung for 1s", Reason::Killed(9))),
        ("program", format!("{}: cannot flush", Reason::Exited(9))),
    ] {
        let summary = failed_summary(under_libtest!("failed_stop").env("PEER_TEST_END", way));
        let cause = summary["cause"].as_str().unwrap();
        assert_eq!(summary["verdict"], "crashed", "{cause}");

        let line = format!("{}: {end}", wording::FAILED_STOP);
        assert_eq!(lines_like(cause, line), 1, "{cause}");
        let mentions_hang = cause.contains("hung while stopping");
        assert_eq!(mentions_hang, way == "hang", "{cause}");
        assert!(!cause.contains("`gone()`"), "{cause}");
    }
}

#[peer_test]
fn a_failed_stop_is_no_crash_if_the_test_expects_it() {
    let subject = "a_failed_stop_is_no_crash_if_the_test_expects_it";
    run(&mut under_libtest!(subject)).passed();
}
