//! Campaigns under `peer::main!()` and libtest. `tests/programs/nextest.rs` has the third runner.

use std::process::Command;

use peer::history::{History, KeyValue, Verdict};
use peer::prelude::*;
use serde_json::{Value, json};
use support::campaigns::{an_interrupt_leaves_the_summary, summary};
use support::dumps::{bundles, dumping, remove_kept, text};
use support::fixtures::executable;
use support::runs::start;
use support::{Folder, run, says, until, without_harness};

const BOTH: [&str; 2] = ["under_main", "under_libtest"];

/// Runs ignored tests without a wrapper that would repeat a signal. A shell may have made
/// interrupts ignored.
fn bare(runner: &str) -> Command {
    let mut command = Command::new("env");
    without_harness(&mut command)
        .arg("--default-signal=INT,TERM")
        .arg(executable(runner));
    command
}

/// A campaign with a budget of its own.
fn campaign(runner: &str, time: &str, folder: &Folder) -> Command {
    let mut command = dumping(bare(runner), folder);
    command.envs([
        ("PEER_CAMPAIGN", time),
        ("PEER_JOBS", "4"),
        ("RUST_TEST_THREADS", "4"),
    ]);
    command.env("XDG_RUNTIME_DIR", folder.path(""));
    command
}

#[peer_test(weight = 4)]
async fn rounds_run_side_by_side_and_each_cause_keeps_one_bundle() {
    for runner in BOTH {
        let folder = Folder::new();
        let ran = run(campaign(runner, "1h", &folder)
            .arg("nemesis::campaigns::two_causes")
            .env("PEER_SHRINK", "off"))
        .failed();
        ran.says(&[
            "2 findings in 3 failed rounds",
            " of a campaign",
            "its summary: ",
            "has a new finding: ",
        ]);
        let (_, summary) = summary(&folder).unwrap();
        let count = |cause| {
            let has_cause = |finding: &&Value| finding["cause"].as_str().unwrap().contains(cause);
            summary["findings"]
                .as_array()
                .unwrap()
                .iter()
                .find(has_cause)
                .map(|finding| finding["count"].clone())
        };
        assert_eq!(
            [count("the log has a gap"), count("two leaders")],
            [Some(json!(2)), Some(json!(1))],
            "{summary}"
        );
        let met = summary["meetings"].as_array().unwrap();
        assert!(
            met.iter()
                .any(|it| it["fault"] == "kill" && it["role"] == "leader"),
            "{summary}"
        );
        for (_, bundle) in bundles::<2>(&folder) {
            remove_kept(&bundle);
        }
    }
}

#[peer_test]
async fn a_retry_gets_the_campaign_and_a_vacuous_round_only_warns() {
    let folder = Folder::new();
    let ran = run(campaign("under_libtest", "1h", &folder)
        .arg("nemesis::campaigns::unlucky")
        .env("PEER_JOBS", "1"))
    .passed();
    let Verdict::Vacuous(why) = History::<KeyValue>::new().verdict() else {
        panic!("an empty history is vacuous")
    };
    ran.says(&[&format!("round 2 of the campaign was inconclusive: {why}")]);
    let (_, summary) = summary(&folder).unwrap();
    assert_eq!(
        json!([summary["rounds"], summary["findings"]]),
        json!([3, []])
    );
}

#[peer_test(weight = 2)]
async fn an_interrupted_campaign_leaves_its_summary() {
    for runner in BOTH {
        an_interrupt_leaves_the_summary(bare(runner));
    }
}

#[peer_test(weight = 4)]
async fn a_campaign_ends_with_its_time_and_other_tests_run_as_usual() {
    let folder = Folder::new();
    let tests = [
        "nemesis::campaigns::recovers",
        "nemesis::campaigns::fixed",
        "nemesis::campaigns::without_a_nemesis",
        "--format=json",
    ];
    let ran = run(campaign("under_main", "1ms", &folder)
        .args(tests)
        .env("PEER_SEED", "7"))
    .passed();
    ran.says(&[
        "`nemesis::campaigns::fixed`: PEER_CAMPAIGN runs this test only once, because it plays a fixed \
         schedule",
    ]);
    assert!(!ran.stderr.contains("did not use"), "{}", ran.stderr);
    let events: Vec<Value> = ran
        .stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let (_, summary) = summary(&folder).unwrap();
    assert!(
        events
            .iter()
            .filter(|event| event["type"] == "campaign")
            .eq([&summary])
    );
    assert_eq!(
        json!([summary["event"], summary["rounds"], summary["seed"]]),
        json!(["over", 1, 7])
    );
    assert_eq!(events.last().unwrap()["passed"], 4);
}

#[peer_test(weight = 4)]
async fn a_campaign_learns_a_trigger_from_the_log() {
    let folder = Folder::new();
    let run = start(
        campaign("under_main", "1h", &folder),
        &["nemesis::campaigns::recovers"],
        None,
    );
    let has_learned = |summary: &Value| {
        summary["meetings"]
            .as_array()
            .unwrap()
            .iter()
            .any(|it| it["event"] == "\"entries of the log\"")
    };
    until("a trigger", async || {
        summary(&folder).is_some_and(|(_, summary)| has_learned(&summary))
    })
    .await;
    run.terminate();
    says(
        run.ended().stderr,
        &["the campaign stopped after", "of 1h: "],
    );
    let (directory, summary) = summary(&folder).unwrap();
    assert_eq!(summary["findings"], json!([]));
    says(text(directory.join("index.html")), &["stopped after"]);
    says(&summary["events"], &["entries of the log"]);
}

#[peer_test(weight = 2)]
async fn an_interrupt_names_a_finding_that_is_still_being_shrunk() {
    for runner in BOTH {
        let folder = Folder::new();
        let run = start(
            campaign(runner, "1h", &folder),
            &["nemesis::campaigns::stuck_after_a_finding"],
            None,
        );
        until("a finding", async || {
            summary(&folder).is_some_and(|(_, it)| it["findings"][0].is_object())
        })
        .await;
        run.terminate();
        until("the stop", async || {
            summary(&folder).is_some_and(|(_, it)| it["event"] == "stopped")
        })
        .await;
        let (ran, [(bundle, _)]) = (run.ended(), bundles(&folder));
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
