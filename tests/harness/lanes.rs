//! The labels of nodes, the lane of the test itself, and the command that reruns it.

use std::path::Path;
use std::process::Command;

use peer::Reason;
use serde_json::{Value, json};
use support::dumps::{BOTH, bundles, dumping, location_in, text};
use support::runs::{assert_has_line, lines_with};
use support::suite::{cargo, executable, suite};
use support::{Folder, Ran, run, says};

use crate::events::{JSON, results, string};
use crate::wording::FAILURE_MARK;

const TEST: &str = "lanes::prints_and_polls";

/// Runs [`TEST`]. Returns its output, its summary and its timeline.
fn fail(target: &str, arguments: &[&str]) -> (Ran, Value, Vec<Value>) {
    fail_with(suite(target, &[&[TEST], arguments].concat()))
}

fn fail_with(command: Command) -> (Ran, Value, Vec<Value>) {
    let folder = Folder::new();
    let ran = run(dumping(command, &folder).env("PEER_FULL_REPORT", "1")).failed();
    let [(bundle, summary)] = bundles(&folder);
    let events = text(bundle.join("timeline.jsonl"))
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    (ran, summary, events)
}

fn texts(events: &[Value], matches: impl Fn(&Value) -> bool) -> Vec<&str> {
    events
        .iter()
        .filter(|event| matches(event))
        .map(|event| event["text"].as_str().unwrap())
        .collect()
}

#[test]
fn a_node_has_the_label_of_the_source_also_after_a_restart() {
    for target in BOTH {
        let (ran, summary, _) = fail(target, &[]);
        let field = |name: &str| {
            summary["nodes"]
                .as_array()
                .unwrap()
                .iter()
                .map(|node| node[name].clone())
                .collect::<Vec<_>>()
        };
        assert_eq!(
            json!(field("label")),
            json!(["cluster[0]", "cluster[1]", "node"])
        );
        assert_eq!(
            json!(field("short_name")),
            json!(["cluster[0]", "cluster[1]", "node"])
        );
        let name = summary["nodes"][1]["name"].as_str().unwrap();
        says(&summary["headline"], &["`cluster[1]`"]);
        ran.says(&[
            &format!("\ncluster[1] {name} "),
            "s cluster[1] | 2026",
            "s node       | stopping",
        ]);
        assert_eq!(ran.text().matches(name).count(), 1, "{}", ran.text());
    }
}

#[test]
fn live_output_in_json_has_the_label_and_the_name() {
    let (ran, ..) = fail(BOTH[0], &["--nocapture", "--format=json"]);
    let line = ran
        .stdout
        .lines()
        .find(|line| line.contains("no quorum"))
        .unwrap();
    says(
        line,
        &[r#""text":"suite_hanging-lanes"#, r#""label":"cluster[1]""#],
    );
}

#[test]
fn an_unwrapped_error_has_labels_in_every_attempt() {
    let output = run(&mut suite(BOTH[0], &["misses_a_barrier"]))
        .failed()
        .text();
    let (_, report) = output.split_once("\nfailures:\n").unwrap();
    for parts in [["`nodes[1]`", "running"], ["nodes[1]", "| idle"]] {
        assert_eq!(lines_with(report, &parts).len(), 2, "{parts:?}: {report}");
    }
}

#[test]
fn the_lane_of_the_test_has_its_output_and_its_attempts() {
    for (target, arguments) in [
        (BOTH[0], &[][..]),
        (BOTH[1], &[]),
        (BOTH[1], &["--nocapture"]),
    ] {
        let (ran, _, events) = fail(target, arguments);
        let printed = ["put k =   7", "get k = 7", "ERROR from a helper"];
        assert_eq!(
            texts(&events, |event| event["node"] == ""
                && event["kind"] == "output"),
            printed
        );
        for line in printed {
            assert_eq!(
                ran.text().matches(&format!("{line}\n")).count(),
                1,
                "{}",
                ran.text()
            );
        }
        let attempts = texts(&events, |event| {
            event["kind"] == "eventually" && event["took"].is_f64()
        });
        says(
            attempts[0],
            &["`eventually` at tests/suites/hanging/lanes.rs:"],
        );
        let results: Vec<_> = attempts
            .iter()
            .map(|text| text.split_once(", ").unwrap().1)
            .collect();
        assert_eq!(
            results,
            [
                "attempts 1 to 3 failed: applied 0",
                "attempt 4 failed: applied 1",
                "attempt 5 succeeded"
            ]
        );
    }
}

#[test]
fn error_lines_and_the_moment_of_the_failure_are_marked() {
    let (ran, _, events) = fail(BOTH[0], &["--color=always"]);
    let error = "2026-03-31T09:30:00.123456Z ERROR kv: no quorum";
    assert_eq!(
        texts(&events, |event| event["error"] == true),
        ["ERROR from a helper", error]
    );
    let (before, after) = ran.stdout.split_once(FAILURE_MARK).unwrap();
    says(before, &[&format!("| \u{1b}[31m{error}\u{1b}[0m\n")]);
    says(after, &["| stopping\n"]);
}

#[test]
fn a_line_that_a_node_prints_is_never_a_fault() {
    let (_, _, events) = fail(BOTH[0], &[]);
    // In a second run, another node prints the note about the kill.
    let note = texts(&events, |event| event["kind"] == "fault")[0];
    let mut command = suite(BOTH[0], &[TEST]);
    command.env("ECHO", note);
    let (_, _, events) = fail_with(command);
    let kinds = events
        .iter()
        .filter(|event| event["text"] == note)
        .map(|event| &event["kind"]);
    assert_eq!(kinds.collect::<Vec<_>>(), ["fault", "output"]);
}

#[test]
fn the_report_ends_with_the_command_that_cargo_needs() {
    for target in BOTH {
        // Builds the suites first.
        executable(target);
        let folder = Folder::new();
        let ran = run(dumping(cargo(&["test"], &[target]), &folder)
            .args(["--", TEST])
            .env("PEER_SEED", "7"))
        .failed();
        let profile = if cfg!(debug_assertions) {
            ""
        } else {
            " --release"
        };
        let command = format!(
            "PEER_SEED=7 cargo test -p peer-suites --test {target}{profile} -- --exact {TEST}"
        );
        let [(bundle, summary)] = bundles(&folder);
        assert_eq!(summary["rerun"], command);
        let location = location_in("hanging/lanes.rs", &["Err(error.into())"]);
        let line = location.split(':').nth(1).unwrap();
        ran.says(&[
            &format!(" {line} | Err(error.into())\n"),
            " | ERROR kv: no quorum\n",
        ]);
        assert_has_line(
            &ran.text(),
            &["cluster[1]: ", &Reason::Exited(3).to_string()],
        );
        let after_page = ran
            .stdout
            .lines()
            .skip_while(|line| !line.ends_with("/index.html"))
            .nth(1);
        assert!(
            after_page.is_some_and(|line| line.ends_with(&command)),
            "{}",
            ran.text()
        );
        assert!(text(bundle.join("report.txt")).ends_with(&format!(" {command}\n")));
    }
}

#[test]
fn without_cargo_the_command_starts_the_executable_and_a_shell_can_run_it() {
    let folder = Folder::new();
    let copy = folder.path("it's a suite");
    run(support::command("cp")
        .arg(executable("suite_main"))
        .arg(&copy))
    .passed();
    let start = |program: &Path, arguments: &[&str]| {
        run(support::command(program)
            .args(arguments)
            .env_remove("CARGO_PKG_NAME"))
        .failed()
    };
    let first = start(&copy, &["--ignored", "fails_by_assertion", JSON]);
    let result = results(&first).remove(0);
    let command = string(&result["rerun"]);
    start("sh".as_ref(), &["-c", command]).says(&[
        "test cases::fails_by_assertion ... FAILED",
        "0 passed; 1 failed",
    ]);

    // The arguments that cargo needs for this copy are unknown.
    let unknown = run(support::command(&copy)
        .args(["--ignored", "fails_by_assertion", JSON])
        .env("CARGO_PKG_NAME", "peer-suites"));
    assert_eq!(results(&unknown.failed())[0]["rerun"], Value::Null);
}
