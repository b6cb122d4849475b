//! What a person reads on the terminal: live output, warnings, values, and the reason of a failure.

use support::dumps::{BOTH, dumping};
use support::suite::suite;
use support::{Folder, Ran, run};

const OWN: &str = BOTH[0];
const STOCK: &str = BOTH[1];

/// Runs tests that fail. Their reports are brief, because they have bundles.
fn fail(target: &str, arguments: &[&str]) -> Ran {
    let folder = Folder::new();
    run(&mut dumping(suite(target, arguments), &folder)).failed()
}

#[track_caller]
fn assert_has_lines(ran: &Ran, expected: &[&str]) {
    let text = ran.text();
    for expected in expected {
        assert!(
            text.lines().any(|line| line == *expected),
            "no line `{expected}`:\n{text}"
        );
    }
}

#[test]
fn live_output_and_warnings_have_the_labels_of_reports() {
    for target in BOTH {
        let ran = run(&mut suite(target, &["starts_every_kind", "--nocapture"])).passed();
        assert_has_lines(
            &ran,
            &[
                "node | of a node",
                "cache | of a name",
                "sh | of a program",
                "sh#2 | leaking",
                "nodes[0] | after a restart",
            ],
        );
        ran.says(&["(leak): sh#2: "]);
    }
}

#[test]
fn the_output_and_the_warnings_of_a_plain_test_have_labels() {
    for flag in ["--test-threads=1", "--nocapture"] {
        let ran = fail(STOCK, &["plain::fails_after_a_line", flag]);
        assert_has_lines(&ran, &["sh | of a plain test"]);
    }
    run(&mut suite(STOCK, &["plain::passes_with_a_leak"]))
        .passed()
        .says(&["(leak): sh: "]);
}

#[test]
fn the_live_output_of_parallel_tests_names_its_test() {
    let arguments = ["::pair_", "--ignored", "--nocapture", "--test-threads=2"];
    for target in BOTH {
        let ran = run(&mut suite(target, &arguments)).passed();
        assert_has_lines(
            &ran,
            &[
                "terminal::pair_left sh | left",
                "terminal::pair_right sh | right",
            ],
        );
    }
}

#[test]
fn a_server_of_a_group_or_of_the_run_has_a_label_of_its_own() {
    for target in BOTH {
        let ran = run(&mut suite(target, &["terminal::group::", "--nocapture"])).passed();
        assert_has_lines(
            &ran,
            &[
                "terminal::group::init_per_group sh | of a group",
                "sh#2 | of its test",
            ],
        );

        run(&mut suite(target, &["uses_a_shared_namesake"]))
            .passed()
            .says(&["(panic): `node#2` "]);
    }
}

#[test]
fn a_warning_and_a_report_give_a_shared_server_the_same_number() {
    let arguments = ["passes_with_two_shared_namesakes", "--ignored"];
    let passed = run(&mut suite(OWN, &arguments)).passed();
    passed.says(&["(panic): `node#2` "]);

    let failed = fail(OWN, &["gives_up_with_two_shared_namesakes", "--ignored"]);
    failed.says(&["`node#2` panicked"]);
}

#[test]
fn an_assertion_keeps_the_names_that_it_compares() {
    let ran = fail(OWN, &["compares_names", "--ignored"]);
    let compared: Vec<&str> = ran
        .stdout
        .lines()
        .filter(|line| line.contains("left: ") || line.contains("right: "))
        .collect();
    // The reason has both values, and the report has one on each line.
    assert!(compared.len() >= 3, "{}", ran.stdout);
    for line in compared {
        assert!(!line.contains("nodes[0]"), "{line}");
    }
}

#[test]
fn a_shared_node_that_starts_late_has_a_label_in_a_warning() {
    let passed = run(&mut suite(OWN, &["uses_a_late_shared_node", "--ignored"])).passed();
    passed.says(&["(panic): `node` "]);
}

#[test]
fn a_brief_report_has_each_line_of_a_printed_value() {
    for target in BOTH {
        let ran = fail(target, &["fails_after_dbg"]);
        ran.says(&["term: 7,\n", "7001,\n", "term: 8,\n", "8002,\n"]);
        assert_eq!(ran.text().matches("heartbeat").count(), 1, "{}", ran.text());
    }
    fail(OWN, &["fails_with_a_long_value"]).says(&["7040,\n"]);
}

#[test]
fn the_reason_of_a_failure_comes_before_the_next_result() {
    for format in ["--format=pretty", "--format=terse"] {
        let ran = fail(OWN, &["terminal::fails_", "--test-threads=1", format]);
        let lines: Vec<&str> = ran.stdout.lines().collect();
        let first_result = lines
            .iter()
            .position(|line| line.ends_with("FAILED") || *line == "F")
            .unwrap();
        assert!(
            lines[first_result + 1].ends_with(": the replicas differ"),
            "{}",
            ran.stdout
        );
    }
}
