//! The events of `--format json`.

use std::fs::{self, File};

use peer::{Reason, peer_test};
use serde_json::{Value, json};
use support::installed::installed_by;
use support::{Folder, command, run, says};

use crate::harness::assertions::assert_occurs;
use crate::harness::events::{JSON, events, string};
use crate::harness::suites::main_suite;

#[peer_test]
fn json_has_a_line_for_every_event() {
    let mut suite = main_suite(&["--exact", "cases::fails_by_assertion", "cases::passes"]);
    let events = events(&run(suite.args(["--format", "json"])).failed());
    let test_events = |kind: &str| -> Vec<&Value> {
        events
            .iter()
            .filter(|event| event["type"] == "test" && event["event"] == kind)
            .collect()
    };

    assert_eq!(events[0]["type"], "suite");
    assert_eq!(events[0]["test_count"], 2);
    assert_eq!(test_events("started").len(), 2);

    let passed = test_events("ok")[0];
    assert_eq!(passed["name"], "cases::passes");
    assert_eq!(passed["output"], json!([]), "nothing from passing tests");

    let failed = test_events("failed")[0];
    assert_eq!(failed["name"], "cases::fails_by_assertion");
    says(string(&failed["cause"]), &["three are a quorum"]);
    says(
        &failed["nodes"][0]["state"],
        &[&Reason::Stopped.to_string()],
    );
    assert_eq!(
        failed["output"][0]["text"],
        "hello from a node: about to fail"
    );

    let totals = events.last().unwrap();
    assert_eq!(totals["type"], "suite");
    assert_eq!(totals["event"], "failed");
    assert_eq!(totals["passed"], 1);
    assert_eq!(totals["failed"], 1);
}

#[peer_test]
fn the_list_is_json_too() {
    let arguments = [
        "--list",
        JSON,
        "--exact",
        "cases::passes",
        "cases::is_ignored",
    ];
    let events = events(&run(&mut main_suite(&arguments)).passed());
    let [start, passing, ignored, end] = &events[..] else {
        panic!("{events:#?}");
    };
    assert_eq!(start["event"], "discovery");

    assert_eq!(passing["event"], "discovered");
    assert_eq!(passing["name"], "cases::passes");
    assert_eq!(passing["ignore"], false);

    assert_eq!(ignored["event"], "discovered");
    assert_eq!(ignored["name"], "cases::is_ignored");
    assert_eq!(ignored["ignore"], true);

    assert_eq!(end["event"], "completed");
    assert_eq!(end["tests"], 2);
    assert_eq!(end["ignored"], 1);
}

/// Programs that read libtest's JSON fail on any other line on standard output.
#[peer_test]
fn lines_of_nodes_are_events_too() {
    let arguments = ["--exact", "cases::passes", JSON, "--nocapture"];
    let events = events(&run(&mut main_suite(&arguments)).passed());
    let lines: Vec<&str> = events
        .iter()
        .filter(|event| event["type"] == "output")
        .map(|event| string(&event["text"]))
        .collect();

    assert_eq!(lines.len(), 2, "{lines:?}");
    for line in lines {
        assert!(line.ends_with("| hello from a node: passing"), "{line}");
    }
}

#[peer_test]
fn cargo2junit_reads_skips_retries_rounds_and_hooks() {
    let cargo2junit = installed_by("cargo2junit", "cargo install --locked cargo2junit");
    let folder = Folder::new();
    let events_file = folder.path("events.json");

    for tests in [
        &["verdicts::", "inits::", "repeat::"][..],
        &["--exact", "hanging::exits"],
    ] {
        let ran = run(main_suite(tests).arg("--format=libtest-json")).failed();
        let totals: Value = serde_json::from_str(ran.stdout.lines().last().unwrap()).unwrap();
        let total = |field: &str| usize::try_from(totals[field].as_u64().unwrap()).unwrap();
        assert_ne!(total("failed"), 0, "{totals}");

        fs::write(&events_file, &ran.stdout).unwrap();
        let xml = run(command(&cargo2junit).stdin(File::open(&events_file).unwrap())).text();
        let test_count = total("passed") + total("failed") + total("ignored");
        assert_occurs(&xml, "<testcase ", test_count);
        assert_occurs(&xml, "<failure ", total("failed"));
        assert_occurs(&xml, "<skipped", total("ignored"));
    }
}
