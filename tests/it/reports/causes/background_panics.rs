//! A panic that no caller receives heads the report of a failure, and is a warning otherwise.

use peer::prelude::*;
use support::outcomes::{ANY, failed_summary, lines_like};
use support::{run, says, under_libtest};

use super::{assert_headed_by, earlier_event};

const LOCATION: &str = "tests/fixtures/under_libtest/reports/causes/background_panics.rs:";

#[peer_test]
fn a_panic_in_the_background_heads_the_report() {
    for backtrace in ["0", "1"] {
        let summary_after = |way: &str| {
            let mut subject = under_libtest!("fails_after_a_panic");
            subject
                .env("PEER_TEST_END", way)
                .env("RUST_BACKTRACE", backtrace);
            failed_summary(&mut subject)
        };

        for way in ["cast", "task"] {
            let summary = summary_after(way);
            assert_headed_by(&summary, &[LOCATION, "compaction failed"]);
            says(&summary["first_cause"]["text"], &["`nodes[1]`"]);
        }
        // The test has received this panic.
        assert_eq!(earlier_event(&summary_after("call")), None);
    }
}

#[peer_test]
fn a_panic_in_the_background_is_reported_even_if_the_test_passes() {
    let text = run(&mut under_libtest!("passes_after_a_panic"))
        .passed()
        .text();
    let test = "reports::causes::background_panics::passes_after_a_panic";
    let warning = format!("[peer] `{test}`{ANY}{LOCATION}{ANY}compaction");
    assert_eq!(lines_like(&text, warning), 1, "{text}");

    let all_warnings = text.matches("[peer] `reports::");
    assert_eq!(all_warnings.count(), 1, "{text}");
}
