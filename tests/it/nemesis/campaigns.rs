//! Campaigns under `peer::main!()` and libtest. The tests of nextest have the third runner.

use std::process::Command;

use peer::history::{History, KeyValue, Verdict};
use peer::prelude::*;
use serde_json::{Value, json};
use support::campaigns::{SHRINKING_DEADLINE, an_interrupt_leaves_the_summary, summary};
use support::dumps::{bundles, dumping, remove_kept, text};
use support::runs::start;
use support::{Folder, Harness, run, says, test_name, until, without_harness};

const HARNESSES: [Harness; 2] = [Harness::Main, Harness::Libtest];

/// Runs a harness without the wrapper `timeout`, which would repeat a signal. `env` restores the
/// default action of interrupts, which a shell may have set to be ignored.
fn interruptible(harness: Harness) -> Command {
    let mut command = Command::new("env");
    without_harness(&mut command)
        .arg("--default-signal=INT,TERM")
        .arg(harness.executable());
    command
}

/// Runs a campaign of these subjects, with its own budget of nodes.
fn campaign(harness: Harness, subjects: &[&str], time: &str, folder: &Folder) -> Command {
    let mut command = dumping(interruptible(harness), folder);
    command
        .arg("--exact")
        .env("PEER_CAMPAIGN", time)
        .env("PEER_JOBS", "4")
        .env("RUST_TEST_THREADS", "4")
        .env("XDG_RUNTIME_DIR", folder.path(""));
    for subject in subjects {
        command.arg(test_name(module_path!(), subject));
    }
    command
}

/// Waits until the summary of a running campaign meets a condition.
async fn until_summary(what: &str, folder: &Folder, condition: impl Fn(&Value) -> bool) {
    let is_met = async || summary(folder).is_some_and(|(_, summary)| condition(&summary));
    until(what, is_met).await;
}

/// The number of rounds that have failed with this cause.
#[track_caller]
fn failed_rounds(summary: &Value, cause: &str) -> u64 {
    let mut findings = summary["findings"].as_array().unwrap().iter();
    match findings.find(|finding| finding["cause"].as_str().unwrap().contains(cause)) {
        Some(finding) => finding["count"].as_u64().unwrap(),
        None => panic!("no finding has the cause `{cause}`: {summary}"),
    }
}

/// Whether one of the records of what the faults have hit meets a condition.
fn has_meeting(summary: &Value, condition: impl Fn(&Value) -> bool) -> bool {
    summary["meetings"]
        .as_array()
        .unwrap()
        .iter()
        .any(condition)
}

#[peer_test(weight = 4)]
async fn rounds_run_side_by_side_and_each_cause_keeps_one_bundle() {
    for harness in HARNESSES {
        let folder = Folder::new();
        let mut command = campaign(harness, &["two_causes"], "1h", &folder);
        let ran = run(command.env("PEER_SHRINK", "off")).failed();
        ran.says(&[
            "2 findings in 3 failed rounds",
            " of a campaign",
            "its summary: ",
            "has a new finding: ",
        ]);

        let (_, summary) = summary(&folder).unwrap();
        assert_eq!(failed_rounds(&summary, "the log has a gap"), 2, "{summary}");
        assert_eq!(failed_rounds(&summary, "two leaders"), 1, "{summary}");
        let has_killed_the_leader = has_meeting(&summary, |meeting| {
            meeting["fault"] == "kill" && meeting["role"] == "leader"
        });
        assert!(has_killed_the_leader, "{summary}");

        for (_, bundle_summary) in bundles::<2>(&folder) {
            remove_kept(&bundle_summary);
        }
    }
}

#[peer_test]
async fn a_retry_gets_the_campaign_and_a_vacuous_round_only_warns() {
    let folder = Folder::new();
    let mut command = campaign(Harness::Libtest, &["unlucky"], "1h", &folder);
    let ran = run(command.env("PEER_JOBS", "1")).passed();

    let Verdict::Vacuous(why) = History::<KeyValue>::new().verdict() else {
        panic!("an empty history is vacuous")
    };
    ran.says(&[&format!("round 2 of the campaign was inconclusive: {why}")]);

    let (_, summary) = summary(&folder).unwrap();
    assert_eq!(summary["rounds"], 3);
    assert_eq!(summary["findings"], json!([]));
}

#[peer_test(weight = 2)]
async fn an_interrupted_campaign_leaves_its_summary() {
    for harness in HARNESSES {
        an_interrupt_leaves_the_summary(interruptible(harness));
    }
}

#[peer_test(weight = 4)]
async fn a_campaign_ends_with_its_time_and_other_tests_run_as_usual() {
    let folder = Folder::new();
    let subjects = ["recovers", "fixed", "without_a_nemesis"];
    let mut command = campaign(Harness::Main, &subjects, "1ms", &folder);
    let ran = run(command.arg("--format=json").env("PEER_SEED", "7")).passed();
    ran.says(&[
        "`nemesis::campaigns::fixed`: PEER_CAMPAIGN runs this test only once, because it plays a \
         fixed schedule",
    ]);
    assert!(!ran.stderr.contains("did not use"), "{}", ran.stderr);

    let (_, summary) = summary(&folder).unwrap();
    assert_eq!(summary["event"], "over");
    assert_eq!(summary["rounds"], 1);
    assert_eq!(summary["seed"], 7);

    let mut events: Vec<Value> = ran
        .stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    // `without_a_nemesis` has two rounds.
    assert_eq!(events.last().unwrap()["passed"], 4);
    events.retain(|event| event["type"] == "campaign");
    assert_eq!(events, [summary]);
}

#[peer_test(weight = 4)]
async fn a_campaign_learns_a_trigger_from_the_log() {
    let folder = Folder::new();
    let command = campaign(Harness::Main, &["recovers"], "1h", &folder);
    let run = start(command, &[], None);
    until_summary("a trigger", &folder, |summary| {
        has_meeting(summary, |meeting| {
            meeting["event"] == "\"entries of the log\""
        })
    })
    .await;

    run.terminate();
    let ran = run.ended();
    says(ran.stderr, &["the campaign stopped after", "of 1h: "]);

    let (directory, summary) = summary(&folder).unwrap();
    assert_eq!(summary["findings"], json!([]));
    says(&summary["events"], &["entries of the log"]);
    says(text(directory.join("index.html")), &["stopped after"]);
}

#[peer_test(weight = 2)]
async fn an_interrupt_names_a_finding_that_is_still_being_shrunk() {
    for harness in HARNESSES {
        let folder = Folder::new();
        let command = campaign(harness, &["stuck_after_a_finding"], "1h", &folder);
        let run = start(command, &[], None);
        until_summary("a finding", &folder, |summary| {
            summary["findings"][0].is_object()
        })
        .await;

        run.terminate();
        until_summary("the stop", &folder, |summary| summary["event"] == "stopped").await;
        let ran = run.ended();

        let [(bundle, _)] = bundles(&folder);
        let (_, last_lines) = ran
            .stderr
            .split_once("the campaign stopped after")
            .expect(&ran.stderr);
        says(
            last_lines,
            &["the finding of round 1: ", bundle.to_str().unwrap()],
        );
        ran.says(&["this schedule was not measured"]);
    }
}

#[peer_test]
async fn a_frequent_anomaly_does_not_hide_a_rare_one_in_the_same_history() {
    let folder = Folder::new();
    let mut command = campaign(Harness::Main, &["two_anomalies"], "1h", &folder);
    let ran = run(command.env("PEER_JOBS", "1").env("PEER_SHRINK", "off")).failed();
    ran.says(&[
        "2 findings in 4 failed rounds",
        "no operation had written this value",
    ]);

    let (directory, summary) = summary(&folder).unwrap();
    assert_eq!(failed_rounds(&summary, "key \"x\""), 3, "{summary}");
    assert_eq!(summary["findings"][0]["anomaly"], "stale_read");
    assert_eq!(summary["findings"][1]["anomaly"], "invented_value");
    says(text(directory.join("index.html")), &["(invented value)"]);
}

#[peer_test(weight = 2)]
async fn rounds_keep_a_slot_while_a_finding_is_shrunk() {
    let folder = Folder::new();
    let mut command = campaign(Harness::Main, &["hangs_while_shrinking"], "1h", &folder);
    command.env("PEER_JOBS", "2").env("PEER_SEED", "7");
    let run = start(command, &[], None);
    until_summary("a second finding", &folder, |summary| {
        summary["findings"][1].is_object()
    })
    .await;

    run.terminate();
    run.ended().says(&["the hunt went on"]);
}

#[peer_test]
async fn another_defect_that_the_shrinker_meets_is_a_finding_but_a_missing_fault_is_not() {
    let folder = Folder::new();
    let subject = ["second_bug_while_shrinking"];
    let mut command = campaign(Harness::Main, &subject, "1h", &folder);
    command.env("PEER_JOBS", "1").env("PEER_SEED", "7");
    let run = start(command, &[], None);

    let are_both_shrunk = async || {
        summary(&folder).is_some_and(|(_, summary)| {
            let findings = &summary["findings"];
            findings[0]["shrunk"].is_object() && findings[1]["shrunk"].is_object()
        })
    };
    let shrinking = peer::eventually(SHRINKING_DEADLINE, are_both_shrunk);
    shrinking.await.unwrap();
    run.terminate();
    let ran = run.ended();

    let (directory, summary) = summary(&folder).unwrap();
    let [first, second] = &summary["findings"].as_array().unwrap()[..] else {
        panic!("{summary}")
    };
    says(&first["cause"], &["the data is lost"]);
    says(&second["cause"], &["the core has stopped"]);
    assert_eq!(second["while_shrinking"], 0);
    assert_eq!(second["shrunk"]["complete"], true);
    assert_eq!(summary["warnings"], json!([]));

    let (_, last_lines) = ran
        .stderr
        .split_once("the campaign stopped after")
        .expect(&ran.stderr);
    says(last_lines, &["the finding of a run that shrank round 1: "]);
    for page in ["index.html", "../../index.html"] {
        says(text(directory.join(page)), &["the core has stopped"]);
    }

    let [_, (bundle, bundle_summary)] = bundles(&folder);
    let schedule = bundle.join("shrunk.txt");
    says(&bundle_summary["cause"], &["the core has stopped"]);
    says(
        &bundle_summary["rerun"],
        &["PEER_SEED=7", schedule.to_str().unwrap()],
    );
}

#[peer_test]
async fn a_campaign_that_begins_after_another_one_says_that_their_times_add_up() {
    let folder = Folder::new();
    let mut command = campaign(Harness::Libtest, &["recovers", "unharmed"], "1ms", &folder);
    let report = run(command.env("RUST_TEST_THREADS", "1")).passed().text();

    let lines: Vec<_> = report
        .lines()
        .filter(|line| line.contains("their times add up"))
        .collect();
    assert_eq!(lines.len(), 1, "{report}");
    says(lines[0], &["::unharmed`"]);
}
