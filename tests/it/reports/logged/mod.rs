//! The warnings and errors of peers that a report lists, from their output and their log files.

use std::path::MAIN_SEPARATOR;
use std::process::Command;

use peer::prelude::*;
use serde_json::Value;
use support::dumps::{bundles, dumping, remove_kept, text};
use support::{Folder, run, says, under_libtest};

/// The output and the `summary.json` of a subject that has failed.
struct FailedRun {
    output: String,
    summary: Value,
    /// The whole report in the bundle.
    report: String,
}

impl FailedRun {
    fn of(subject: Command) -> Self {
        let folder = Folder::new();
        let output = run(&mut dumping(subject, &folder)).failed().text();

        let [(bundle, summary)] = bundles(&folder);
        let report = text(bundle.join("report.txt"));
        if summary["directory"].is_string() {
            remove_kept(&summary);
        }
        Self {
            output,
            summary,
            report,
        }
    }

    fn cause(&self) -> &str {
        self.summary["cause"].as_str().unwrap()
    }
}

#[peer_test]
fn a_failed_start_has_its_errors_and_only_its_own_options() {
    let failed = FailedRun::of(under_libtest!("exits_in_its_start"));
    says(failed.cause(), &["`api` logged", "no variable BROKER"]);
    says(&failed.output, &["UNREADY"]);
    assert!(!failed.output.contains("HEALTHY"), "{}", failed.output);
}

/// What the report says about a server that has not become ready in time.
#[derive(Debug)]
struct SlowBootReport {
    lists_logged_error: bool,
    suggests_wait_boot: bool,
    suggests_timetrap_factor: bool,
}

fn report_of_slow_boot(log: &str, timetrap_factor: &str) -> SlowBootReport {
    let mut subject = under_libtest!("never_ready");
    subject.env("LOG", log);
    subject.env("PEER_TIMETRAP_FACTOR", timetrap_factor);

    let failed = FailedRun::of(subject);
    SlowBootReport {
        lists_logged_error: failed.cause().contains("`api` logged"),
        suggests_wait_boot: failed.cause().contains("raise `wait_boot`"),
        suggests_timetrap_factor: failed.cause().contains("PEER_TIMETRAP_FACTOR"),
    }
}

#[peer_test]
fn the_advice_to_wait_longer_appears_only_where_it_can_help() {
    let report = report_of_slow_boot("INFO loading", "1");
    assert!(report.suggests_wait_boot);
    assert!(report.suggests_timetrap_factor);

    let report = report_of_slow_boot("INFO loading", "4");
    assert!(report.suggests_wait_boot);
    assert!(
        !report.suggests_timetrap_factor,
        "the factor is already set"
    );

    // On a busy machine, the server may not get to print its error within the time limit.
    let report = report_of_slow_boot("ERROR too long a header", "1");
    let can_waiting_help = !report.lists_logged_error;
    assert_eq!(report.suggests_wait_boot, can_waiting_help, "{report:?}");
    assert_eq!(
        report.suggests_timetrap_factor, can_waiting_help,
        "{report:?}"
    );
}

#[peer_test]
fn a_written_log_file_is_named_also_without_a_bundle() {
    let with_bundle = FailedRun::of(under_libtest!("logs_into_a_file")).output;
    let without_bundle = run(&mut under_libtest!("logs_into_a_file")).failed().text();

    for output in [with_bundle, without_bundle] {
        let after_word = output.split(" log ").skip(1);
        let absolute_paths = after_word.filter(|rest| std::path::Path::new(rest).is_absolute());
        assert_eq!(absolute_paths.count(), 1, "{output}");
        says(
            output,
            &[&format!("{MAIN_SEPARATOR}error.log:\n  no upstream\n")],
        );
    }
}

#[peer_test]
fn a_noisy_peer_does_not_displace_the_lines_and_the_prompt_of_a_quiet_one() {
    let failed = FailedRun::of(under_libtest!("has_a_quiet_and_a_noisy_peer"));
    // The report has 4 MiB, so an assertion must not print it.
    let (before_failure, _) = failed.report.split_once("-- the failure --").unwrap();
    for part in [
        "quiet | opened the ledger",
        "quiet | Name: ",
        "noisy | done",
    ] {
        assert!(before_failure.contains(part), "no `{part}`");
    }
    assert!(!before_failure.contains("noisy | ready"));

    let (_, brief_report) = failed.output.rsplit_once("output of all nodes").unwrap();
    says(brief_report, &["quiet | Name: "]);
}

#[peer_test]
fn an_unnoticed_crash_has_the_messages_of_its_peer() {
    for subject in [
        under_libtest!("misses_a_crash"),
        under_libtest!("misses_a_crash_in_a_plain_test"),
    ] {
        let failed = FailedRun::of(subject);
        says(failed.cause(), &["`api` logged", "no variable BROKER"]);
        assert!(!failed.cause().contains("no index"), "{}", failed.cause());
        assert_eq!(failed.summary.get("first_cause"), None);
    }
}

#[peer_test]
fn a_strict_warning_has_the_messages_of_all_peers() {
    let failed = FailedRun::of(under_libtest!("has_a_strict_warning"));
    says(failed.cause(), &["`api` warned", "no index"]);
    assert_eq!(failed.summary.get("first_cause"), None);
}

#[peer_test]
fn the_warning_of_a_passing_test_has_the_label_of_its_peer() {
    let ran = run(&mut under_libtest!("has_a_warning")).passed();
    ran.says(&["(panic): `api` "]);
}

#[peer_test]
fn a_crash_that_the_test_has_seen_is_a_fact_and_no_proof() {
    let failed = FailedRun::of(under_libtest!("fails_after_a_crash_that_it_has_seen"));
    assert!(
        failed.cause().starts_with("peer test"),
        "{}",
        failed.cause()
    );
    says(failed.cause(), &["`api` is down"]);
}

#[peer_test]
fn the_last_line_about_a_crash_has_the_label_of_its_peer() {
    let failed = FailedRun::of(under_libtest!("fails_after_a_crash_that_it_has_missed"));
    says(&failed.output, &["that_it_has_missed`: `api` went down"]);
}
