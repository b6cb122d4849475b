//! What the report and the bundle of a test say about its history.

use peer::prelude::*;
use support::{run, says, under_main};

use crate::nemesis::failed_run::FailedRun;

#[peer_test]
async fn a_pass_names_stale_and_silent_clients() {
    let report = run(&mut under_main!("doubtful")).passed().text();
    says(
        &report,
        &[
            "the last read of client 1 lacks 1 of the elements of key \"s\"",
            "client 1 had no success",
            "refused",
        ],
    );
    assert!(!report.contains("client 0"), "{report}");
    assert!(!report.contains("client 2"), "{report}");
}

/// Runs the subject `own_check`, and checks that its bundle has its counterexample. With an empty
/// `seed`, the run chooses one.
fn run_own_check(seed: &str) -> FailedRun {
    let failed = FailedRun::of(under_main!("own_check").env("PEER_SEED", seed));
    let summary = &failed.summary;
    assert_eq!(summary["violation"], "odd reply");
    assert_eq!(summary["counterexample"][0]["kind"], "ok");
    assert_eq!(summary["counterexample"][1]["kind"], "wrong");
    assert_eq!(summary["workloads"][0]["periods"][0]["ok"], 2);
    failed
}

/// The operations of `own_check` without their times. Their inputs are random numbers.
fn operations(failed: &FailedRun) -> Vec<String> {
    let after_empty_key = |line: &str| line.split_once("\"\"").unwrap().1.to_owned();
    failed
        .read("history.txt")
        .lines()
        .map(after_empty_key)
        .collect()
}

#[peer_test(weight = 2)]
async fn an_own_counterexample_is_reported_with_the_seed_of_the_clients() {
    let first = run_own_check("");
    first.ran.says(&[
        "odd reply",
        "  even\n",
        "  odd\n",
        "repeats the random choices",
    ]);

    let seed: u64 = first.suggested("PEER_SEED").parse().unwrap();
    let same_seed = run_own_check(&seed.to_string());
    assert_eq!(operations(&same_seed), operations(&first));
    let other_seed = run_own_check(&(seed + 1).to_string());
    assert_ne!(operations(&other_seed), operations(&first));
}

#[peer_test]
async fn a_history_is_checked_although_its_test_failed_earlier() {
    let failed = FailedRun::of(&mut under_main!("fails_before_its_check"));
    let violation = failed.summary["violation"].as_str().unwrap();
    says(violation, &["\"x\""]);

    let output = failed.ran.text();
    let (_, printed_report) = output.split_once("\nfailures:\n").unwrap();
    let saved_report = failed.read("report.txt");
    let cause = failed.summary["cause"].as_str().unwrap();
    for report in [printed_report, &saved_report, cause] {
        let (_, after_name) = report
            .split_once("`histories::reports::fails_before_its_check`")
            .unwrap();
        let first_paragraph = after_name.split("\n\n").next().unwrap();
        says(
            first_paragraph,
            &[
                "stalled",
                "`history.txt`, which is invalid so far",
                violation,
            ],
        );
        assert_eq!(report.matches(violation).count(), 1, "{report}");
    }
}
