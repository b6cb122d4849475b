//! What a run prints of the output of its nodes, and when.

use peer::{Reason, peer_test};
use support::runs::assert_has_line;
use support::{run, says};

use super::assertions::{assert_lacks, assert_lines_end_with};
use super::scenario::compare;
use super::suites::{both_suites, main_suite, run_both, stock_suite};
use super::traced_run::TracedRun;

#[peer_test]
fn nocapture_shows_what_nodes_print_with_their_labels() {
    for (test, expected_labels, message) in [
        ("cases::passes", &["nodes[0]", "nodes[1]"][..], "passing"),
        ("cases::passes_over_tcp", &["nodes[0]"], "by TCP"),
    ] {
        let printed = format!("| hello from a node: {message}");
        for ran in run_both(&["--exact", test, "--nocapture"]) {
            let ran = ran.passed();
            let mut labels: Vec<&str> = ran
                .stderr
                .lines()
                .filter(|line| line.contains(&printed))
                .map(|line| line.split_once(" | ").unwrap().0)
                .collect();
            labels.sort_unstable();
            assert_eq!(labels, expected_labels, "{}", ran.text());
        }
    }
}

#[peer_test]
fn libtest_shows_the_output_of_passing_tests_with_show_output() {
    let arguments = ["--exact", "cases::passes", "--show-output"];
    let ran = run(&mut stock_suite(&arguments)).passed();
    let heading = "---- cases::passes stdout ----\n";
    let (_, captured) = ran.stdout.split_once(heading).unwrap();
    assert_lines_end_with(captured, "| hello from a node: passing", 2);
}

#[peer_test]
fn output_of_group_nodes_is_shown_at_once() {
    let arguments = ["--exact", "nodes::of_a_group::passes", "--nocapture"];
    let ran = run(&mut main_suite(&arguments)).passed();
    for expected in [
        "node#1 | before the first test",
        "node#1 | in the test that passes",
    ] {
        let lines = ran.stderr.lines().filter(|line| *line == expected);
        assert_eq!(lines.count(), 1, "{}", ran.text());
    }
}

#[peer_test]
fn tests_continue_when_output_is_not_read() {
    /// The number of lines that the node prints.
    const PRINTED_LINES: usize = 20 << 6;

    let run = TracedRun::start(&["unread::of_a_test", "--nocapture"]);
    assert_eq!(run.trace.next_line(), "Passed");
    assert_eq!(run.trace.next_line(), "TimedOut(300ms)");

    let (ran, _) = run.finish();
    ran.says(&[
        "[peer] ",
        " lines were dropped here: standard output was read too slowly",
    ]);
    assert_has_line(
        &ran.stdout,
        &["unread::of_a_test::hangs", "FAILED", "300ms"],
    );
    let shown = ran.stderr.lines().filter(|line| line.contains(" | 000"));
    let shown_count = shown.count();
    assert!(
        (1..PRINTED_LINES).contains(&shown_count),
        "{shown_count} lines"
    );
}

#[peer_test]
fn control_characters_are_escaped_under_both_harnesses() {
    for flag in ["--nocapture", "--test-threads=1"] {
        for ran in run_both(&["--exact", "cases::says_commands", flag]) {
            let text = ran.failed().text();
            says(
                &text,
                &[
                    r"| hello from a node: \u{1b}[?1049h10%\r20%",
                    r"  as it has\u{9b}2J to",
                ],
            );
            assert_no_controls_except(&text, "\n");
        }
    }
}

#[peer_test]
fn control_characters_of_other_programs_are_escaped() {
    compare("controls", &[]).failed();

    // With `--nocapture`, the standard library prints the message of a panic unescaped.
    for flags in [&[][..], &["--nocapture", "--skip=controls::panics"]] {
        let mut command = main_suite(&["controls::"]);
        let plain = run(command.args(flags)).failed().text();
        assert_no_controls_except(&plain, "\n\t");
        says(
            &plain,
            &[
                "| ERROR no disk\n",
                r"| \u{1b}[?1049h\u{1b}[2J\u{1b}]0;mine\u{7}starts",
                r"mine\u{7}no quorum",
                r"mine\u{7}no tun device here; but another one",
            ],
        );

        // Colors pass, but no other command to the terminal does.
        let colored = run(command.arg("--color=always")).failed().text();
        let red_line = "| \u{1b}[1;31mERROR no disk\u{1b}[0m\n";
        assert!(colored.contains(red_line), "{colored:?}");
        assert!(!colored.contains("\u{1b}[?"), "{colored:?}");
        assert!(!colored.contains('\r'), "{colored:?}");
    }
}

#[track_caller]
fn assert_no_controls_except(text: &str, allowed: &str) {
    let is_forbidden = |c: &char| c.is_control() && !allowed.contains(*c);
    assert_eq!(text.chars().find(is_forbidden), None, "{text:?}");
}

#[peer_test]
fn every_step_of_a_boot_is_shown_when_asked_for() {
    for test in ["cases::passes", "cases::passes_over_tcp"] {
        for mut command in both_suites(&["--exact", test, "--nocapture"]) {
            let ran = run(command.env("PEER_BOOT_DEBUG", "1")).passed();
            assert_has_timed_boot_steps(&ran.stderr);
            ran.says(&["read the boot specification", "hello said"]);

            let text = ran.text();
            let uses_tcp = test == "cases::passes_over_tcp";
            assert_eq!(text.contains(": connected"), uses_tcp, "{text}");
        }
    }

    let mut command = stock_suite(&["--exact", "cases::passes", "--nocapture"]);
    let quiet = run(command.env("PEER_BOOT_DEBUG", "0")).passed();
    assert_lacks(&quiet.text(), "boot +");
}

/// Asserts that the steps of a boot come in their order, each with its time.
#[track_caller]
fn assert_has_timed_boot_steps(output: &str) {
    let mut rest = output;
    for step in [
        ": spawned as os pid ",
        ": hello received",
        ": started",
        &format!(": down: {}", Reason::ScopeEnded),
    ] {
        let Some((before, after)) = rest.split_once(step) else {
            panic!("no `{step}` in {output}")
        };
        let (_, time) = before.rsplit_once("boot +").unwrap();
        assert!(time.trim_end_matches("ms").parse::<f64>().is_ok(), "{time}");
        rest = after;
    }
}
