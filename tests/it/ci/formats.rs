//! What the JSON events and the JUnit report of a run both contain.

use peer::peer_test;
use serde_json::Value;
use support::dumps::text;
use support::{Folder, run, says};

use crate::harness::assertions::assert_lacks;
use crate::harness::events::{JSON, events, string};
use crate::harness::golden;
use crate::harness::normalize::{without_names, without_number, without_runner};
use crate::harness::scenario::Scenario;
use crate::harness::suites::{main_suite, run_traced};

#[peer_test]
fn each_verdict_is_in_the_reports_for_programs() {
    let folder = Folder::new();
    let report = folder.path("report.xml");
    let mut command = main_suite(&["verdicts::", "--test-threads=1", "--shuffle=7", JSON]);
    let ran = run(command.arg("--junit").arg(&report)).failed();

    let scenario = Scenario::new("main", "verdicts");
    let json: String = events(&ran)
        .iter()
        .map(|event| format!("{:#}\n", normalize_json(&scenario, "", event)))
        .collect();
    golden::assert_same(&json, "ci/golden/json", &ran);

    let xml = normalize_xml(&scenario, &text(report));
    golden::assert_same(&xml, "ci/golden/junit", &ran);
}

/// Removes times and the number of tests in other scenarios from the value of `field`, and reduces
/// prose to its data.
fn normalize_json(scenario: &Scenario, field: &str, value: &Value) -> Value {
    match value {
        Value::Number(number) if number.is_f64() => "TIME".into(),
        Value::String(text) => match field {
            "cause" | "comments" | "stdout" | "text" => scenario.data(text, "").into(),
            "rerun" => without_runner(text).into(),
            _ => without_names(text).into(),
        },
        Value::Array(elements) => elements
            .iter()
            .map(|element| normalize_json(scenario, field, element))
            .collect(),
        Value::Object(fields) => fields
            .iter()
            .filter(|(name, _)| *name != "filtered_out")
            .map(|(name, value)| (name.clone(), normalize_json(scenario, name, value)))
            .collect(),
        value => value.clone(),
    }
}

/// Removes the times from a JUnit report, and reduces its prose to the data.
fn normalize_xml(scenario: &Scenario, xml: &str) -> String {
    let mut normalized = String::new();
    for tag_and_text in xml.split('<').skip(1) {
        let (tag, text) = tag_and_text.split_once('>').unwrap();
        normalized += &format!("<{}>", normalize_tag(scenario, tag));
        if text.trim().is_empty() {
            normalized += text;
        } else {
            normalized += &scenario.data(text, "");
        }
    }
    normalized
}

/// Normalizes the attributes of a tag, and asserts that their prose has only one line.
fn normalize_tag(scenario: &Scenario, tag: &str) -> String {
    let mut tag = without_names(&without_number(tag, "time=\"", "\""));
    for attribute in [
        "failure message=\"",
        "Failure message=\"",
        ": comment\" value=\"",
    ] {
        if let Some((before, rest)) = tag.split_once(attribute) {
            let (prose, after) = rest.split_once('"').unwrap();
            assert_lacks(prose, "\n");
            assert_lacks(prose, "&#10;");
            tag = format!("{before}{attribute}{}\"{after}", scenario.data(prose, ""));
        }
    }
    tag
}

#[peer_test]
fn a_failed_hook_is_reported_with_its_directory() {
    let folder = Folder::new();
    let report = folder.path("report.xml");
    let mut command = main_suite(&["directories::", "--test-threads=1", JSON]);
    command
        .arg("--junit")
        .arg(&report)
        .env_remove("PEER_KEEP_DIRS");
    let (ran, trace) = run_traced(&mut command);

    let events = events(&ran.failed());
    let failure_of = |hook: &str| {
        let name = format!("directories::{hook}");
        let mut hooks = events.iter().filter(|event| event["type"] == "hook");
        hooks
            .find(|event| event["name"] == name && event["event"] == "failed")
            .unwrap()
    };

    let directories: Vec<&str> = trace.lines().collect();
    let [of_an_init, of_an_end, of_a_test, "none"] = directories[..] else {
        panic!("{trace}");
    };
    for (hook, directory) in [
        ("of_an_init::init_per_group", of_an_init),
        ("of_an_end::end_per_group", of_an_end),
        ("of_a_test::init_per_testcase", of_a_test),
    ] {
        let failure = failure_of(hook);
        assert_eq!(failure["directory"], directory, "{hook}");

        let line = format!("\nits directory: {directory}\n");
        says(string(&failure["stdout"]), &[&line]);
        says(text(&report), &[&line]);
        std::fs::remove_dir_all(directory).unwrap();
    }
    assert_eq!(
        failure_of("of_none::init_per_group")["directory"],
        Value::Null
    );
}
