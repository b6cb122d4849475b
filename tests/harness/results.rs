//! Runs both harnesses as a user does, and checks which tests run, what is printed, and the exit
//! status.
//!
//! The cases are linked into `suite_main_stock`, which has the stock harness, and into
//! `suite_main`, which runs under `peer::main!()`.

use std::path::PathBuf;
use std::process::Command;

use peer::Reason;
use serde_json::Value;
use support::dumps::location_in;
use support::runs::{ABANDONED_AFTER, assert_has_line, lines_with};
use support::suite::executable;
use support::{Ran, command, run, says, wording};

use crate::events::{failure, list, string};

/// The executable that runs under `peer::main!()`.
fn suite() -> PathBuf {
    executable("suite_main")
}

fn stock() -> PathBuf {
    executable("suite_main_stock")
}

fn harness(exe: PathBuf, arguments: &[&str]) -> Command {
    let mut command = command(exe);
    command.args(arguments);
    command
}

/// Runs both harnesses with these arguments.
fn both(arguments: &[&str]) -> [Ran; 2] {
    [stock(), suite()].map(|exe| run(&mut harness(exe, arguments)))
}

/// Runs one case under both harnesses.
fn case(name: &str) -> [Ran; 2] {
    both(&["--include-ignored", "--exact", &format!("cases::{name}")])
}

/// Returns the file and line where the cases have this text.
fn place(text: &str) -> String {
    location_in("cases/cases.rs", &[text])
}

/// Runs a failing case under both harnesses, and checks its verdict and the states of its nodes:
/// `None` stands for a running node. The printed report must have the cause and the nodes of the
/// summary. Returns both.
fn reports(name: &str, verdict: &str, nodes: &[Option<Reason>]) -> [(Ran, Value); 2] {
    [stock(), suite()].map(|exe| {
        let (ran, summary) = failure(harness(
            exe,
            &["--ignored", "--exact", &format!("cases::{name}")],
        ));
        assert!(
            summary["verdict"] == verdict && list(&summary["nodes"]).len() == nodes.len(),
            "{summary:#}"
        );
        ran.says(&[string(&summary["cause"])]);
        for (node, reason) in list(&summary["nodes"]).iter().zip(nodes) {
            let state = reason
                .as_ref()
                .map_or_else(|| "running".to_owned(), Reason::to_string);
            says(&node["state"], &[&state]);
            assert_has_line(&ran.text(), &[string(&node["name"]), &state]);
        }
        (ran, summary)
    })
}

const PASSING: [&str; 5] = [
    "nested::passes_too",
    "passes",
    "passes_by_any_panic",
    "passes_by_its_panic",
    "passes_over_tcp",
];

#[test]
fn passing_tests_pass_under_both_harnesses_and_print_nothing() {
    for ran in both(&["cases::"]) {
        let ran = ran.passed();
        ran.says(&["test result: ok. 5 passed; 0 failed; 18 ignored"]);
        for name in PASSING {
            let line = ran
                .stdout
                .lines()
                .find(|line| line.starts_with("test") && line.contains(&format!("cases::{name} ")));
            assert!(
                line.is_some_and(|line| line.ends_with("... ok")),
                "{name}: {}",
                ran.text()
            );
        }
        assert!(!ran.text().contains("hello from a node"), "{}", ran.text());
    }
}

#[test]
fn the_list_is_the_list() {
    let mut names: Vec<String> = PASSING.map(|name| format!("cases::{name}: test")).to_vec();
    let ignored = both(&["--list", "--ignored", "cases::"]);
    for ran in ignored {
        says(&ran.stdout, &["cases::fails_by_assertion: test"]);
        assert!(!ran.stdout.contains("cases::passes"), "{}", ran.stdout);
    }
    let all = run(&mut harness(suite(), &["--list"])).passed();
    names.extend(
        all.stdout
            .lines()
            .filter(|line| !line.contains("passes"))
            .map(str::to_owned),
    );
    let mut listed: Vec<&str> = all.stdout.lines().collect();
    assert_eq!(listed.len(), 23, "{}", all.stdout);
    assert!(
        listed
            .iter()
            .all(|line| line.starts_with("cases::") && line.ends_with(": test")),
        "{}",
        all.stdout
    );
    listed.sort_unstable();
    names.sort_unstable();
    assert_eq!(listed, names);
    // `--list` starts no node and prints nothing else: `PEER_BOOT_DEBUG` would show the steps of a
    // boot.
    let debugged = run(harness(suite(), &["--list"]).env("PEER_BOOT_DEBUG", "1")).passed();
    assert_eq!(
        (debugged.stdout, debugged.stderr),
        (all.stdout, String::new())
    );
    // nextest lists tests with these arguments.
    let terse = run(&mut harness(suite(), &["--list", "--format", "terse"])).passed();
    assert_eq!(terse.stdout.lines().count(), 23);
}

#[test]
fn filters_exact_and_skip_choose() {
    for (arguments, passed) in [
        (&["cases::passes"][..], 4),
        (&["cases::passes", "--exact"], 1),
        (&["cases::", "--skip", "passes_by"], 3),
        (&["cases::nested"], 1),
        (&["cases::nobody"], 0),
        (&["--exact", "passes"], 0),
    ] {
        for ran in both(arguments) {
            let ran = if passed == 0 {
                ran.passed_without_tests()
            } else {
                ran.passed()
            };
            ran.says(&[&format!("test result: ok. {passed} passed; 0 failed")]);
        }
    }
}

#[test]
fn ignored_tests_run_when_they_are_asked_for() {
    for ran in both(&["cases::fails_by_assertion", "--exact"]) {
        ran.passed().says(&["0 passed; 0 failed; 1 ignored"]);
    }
    for flag in ["--ignored", "--include-ignored"] {
        for ran in both(&["cases::fails_by_assertion", "--exact", flag]) {
            ran.failed().says(&["0 passed; 1 failed; 0 ignored"]);
        }
    }
}

#[test]
fn nocapture_shows_what_nodes_print_with_their_labels() {
    for (test, labels, said) in [
        ("passes", &["nodes[0]", "nodes[1]"][..], "passing"),
        ("passes_over_tcp", &["nodes[0]"], "by TCP"),
    ] {
        for ran in both(&["--exact", &format!("cases::{test}"), "--nocapture"]) {
            let ran = ran.passed();
            let said = format!("| hello from a node: {said}");
            let lines = ran.stderr.lines().filter(|line| line.contains(&said));
            let mut nodes: Vec<&str> = lines
                .map(|line| line.split_once(" | ").unwrap().0)
                .collect();
            nodes.sort_unstable();
            assert_eq!(nodes, labels, "{}", ran.text());
        }
    }
}

#[test]
fn control_characters_of_other_programs_are_escaped() {
    for shows in ["--nocapture", "--test-threads=1"] {
        for ran in both(&["--exact", "cases::says_commands", "--ignored", shows]) {
            let ran = ran.failed();
            ran.says(&[
                r"| hello from a node: \u{1b}[?1049h10%\r20%",
                r"  as it has\u{9b}2J to",
            ]);
            assert!(
                ran.text().chars().all(|c| !c.is_control() || c == '\n'),
                "{:?}",
                ran.text()
            );
        }
    }
}

#[test]
fn tests_run_beside_each_other_or_one_after_the_other() {
    for ran in both(&["--ignored", "cases::meets", "--test-threads=2"]) {
        ran.passed().says(&["2 passed"]);
    }
    for ran in both(&["--ignored", "cases::meets", "--test-threads=1"]) {
        // The first test times out. The second one may pass, since the barrier still counts the
        // first.
        assert_has_line(&ran.failed().text(), &["cases::meets_one", "3s"]);
    }
}

#[test]
fn a_failed_assertion_is_reported_with_its_line_and_all_nodes() {
    for (ran, summary) in reports(
        "fails_by_assertion",
        "failed",
        &[Some(Reason::Stopped), None],
    ) {
        let (line, report) = (place("assert_eq!(nodes.len(), 3"), ran.text());
        says(&summary["location"], &[&line]);
        says(
            &summary["cause"],
            &[
                "cases::fails_by_assertion",
                &line,
                "three are a quorum",
                "left: 2",
                "right: 3",
            ],
        );
        // Options with default values are not shown.
        assert!(
            summary["nodes"][0]["options"] == "{}" && !report.contains("{}"),
            "{report}"
        );
        // The command line of a running node is not shown.
        let (stopped, running) = report
            .split_once(string(&summary["nodes"][1]["name"]))
            .unwrap();
        says(
            stopped,
            &[
                "-cases-fails_by_assertion-",
                string(&summary["nodes"][0]["command_line"]),
                "--peer-node=1:self",
            ],
        );
        assert!(!running.contains("--peer-node"), "{running}");
        assert_has_line(&report, &["nodes[1]", "hello from a node: about to fail"]);
    }
}

#[test]
fn a_question_mark_is_reported_with_its_line() {
    for (ran, summary) in reports("fails_at_question_mark", "failed", &[None]) {
        says(&summary["location"], &[&place("parse()?")]);
        says(
            &summary["cause"],
            &[&place("parse()?"), "invalid digit found in string"],
        );
        ran.says(&["| hello from a node: before the question mark"]);
    }
    for (_, summary) in reports("fails_in_a_call", "failed", &[None]) {
        let (call, panic) = (
            place("call(boom, ()).await?;"),
            place("panic!(\"a remote panic\")"),
        );
        says(&summary["location"], &[&call]);
        // The last part is a frame of the remote backtrace.
        says(
            string(&summary["cause"]),
            &[
                &call,
                "::boom`",
                "nodes[0]",
                &panic,
                "a remote panic",
                &format!("/{panic}"),
            ],
        );
    }
}

#[test]
fn the_options_of_a_node_are_reported_and_secrets_are_not() {
    for (ran, _) in reports("fails_with_options", "failed", &[None, None]) {
        ran.says(&[
            "as it has to",
            "args: [\"--shard\", \"a b\"]",
            "env: [SECRET]",
        ]);
        ran.says(&[
            "connection: Tcp(0)",
            "frame_limit: 9999",
            "| hello from a node: tuned",
        ]);
        assert!(!ran.text().contains("hidden"), "{}", ran.text());
    }
}

#[test]
fn should_panic_works_with_and_without_a_message() {
    for ran in case("does_not_panic") {
        ran.failed()
            .says(&["0 passed; 1 failed", &place("async fn does_not_panic")]);
    }
    for ran in case("panics_otherwise") {
        ran.failed().says(&["something else", "no quorum"]);
    }
    // A time-out is not the expected panic.
    for ran in case("takes_too_long_to_panic") {
        assert_has_line(
            &ran.failed().text(),
            &["cases::takes_too_long_to_panic", "300ms"],
        );
    }
}

#[test]
fn a_skip_is_no_failure_even_with_should_panic() {
    let [stock, ours] = case("skips_itself").map(Ran::passed);
    stock.says(&[
        "cases::skips_itself - should panic ... ok",
        "1 passed; 0 failed",
    ]);
    ours.says(&[
        "ignored, there is no tun device here",
        "0 passed; 0 failed; 1 ignored",
    ]);
    let shown = run(&mut harness(
        self::stock(),
        &[
            "--ignored",
            "--show-output",
            "--exact",
            "cases::skips_itself",
        ],
    ));
    shown
        .passed()
        .says(&["[peer] `cases::skips_itself` skipped: there is no tun device here\n"]);
}

#[test]
fn a_timetrap_is_reported_with_the_nodes_as_they_were() {
    for (ran, summary) in reports("takes_too_long", "timed_out", &[None]) {
        assert_has_line(
            string(&summary["cause"]),
            &[&place("async fn takes_too_long("), "3s"],
        );
        ran.says(&["| hello from a node: before the trap"]);
    }
}

#[test]
fn a_lost_link_fails_the_test_with_a_report() {
    // The other node went down too, but that does not fail the test.
    let nodes = [Some(Reason::Exited(4)), Some(Reason::Exited(5))];
    for (ran, summary) in reports("is_taken_down_by_a_peer", "failed", &nodes) {
        assert_has_line(
            string(&summary["cause"]),
            &["cases::is_taken_down_by_a_peer", wording::WENT_DOWN],
        );
        says(&summary["cause"], &[&Reason::Exited(5).to_string()]);
        ran.says(&["peer_down: Crash", "args: [\"--crashing\"]"]);
        // The report shows each fact about a node once.
        for (said, times) in [
            ("--peer-node=1:self --crashing", 1),
            ("| halting", 2),
            ("peer_down: ", 1),
        ] {
            assert_eq!(
                ran.text().matches(said).count(),
                times,
                "`{said}` in {}",
                ran.text()
            );
        }
    }
}

#[test]
fn a_blocked_thread_is_abandoned_and_cannot_use_nodes() {
    let runs = [stock(), suite()].map(|exe| {
        std::thread::spawn(|| {
            let arguments = [
                "--ignored",
                "cases::blocks",
                "--test-threads=1",
                "--nocapture",
            ];
            run(&mut harness(exe, &arguments))
        })
    });
    for ran in runs {
        let ran = ran.join().unwrap().failed();
        assert_has_line(&ran.text(), &["cases::blocks_its_thread", "3s"]);
        assert_has_line(&ran.text(), &[ABANDONED_AFTER]);
        ran.says(&["1 passed; 1 failed", "abandoned: true; true"]);
    }
}

#[test]
fn every_step_of_a_boot_is_shown_when_asked_for() {
    for name in ["passes", "passes_over_tcp"] {
        for exe in [stock(), suite()] {
            let arguments = ["--exact", &format!("cases::{name}"), "--nocapture"];
            let ran = run(harness(exe, &arguments).env("PEER_BOOT_DEBUG", "1")).passed();
            let mut rest = ran.stderr.as_str();
            for step in [
                ": spawned as os pid ",
                ": hello received",
                ": started",
                &format!(": down: {}", Reason::ScopeEnded),
            ] {
                let Some((line, after)) = rest.split_once(step) else {
                    panic!("no `{step}` in {}", ran.text())
                };
                let (_, time) = line.rsplit_once("boot +").unwrap();
                assert!(time.trim_end_matches("ms").parse::<f64>().is_ok(), "{time}");
                rest = after;
            }
            ran.says(&["read the boot specification", "hello said"]);
            assert_eq!(
                ran.text().contains(": connected"),
                name == "passes_over_tcp"
            );
        }
    }
    let quiet = run(
        harness(stock(), &["--exact", "cases::passes", "--nocapture"]).env("PEER_BOOT_DEBUG", "0"),
    );
    assert!(!quiet.passed().text().contains("boot +"));
}

#[test]
fn a_hook_that_panics_is_not_the_panic_that_a_test_should_end_with() {
    let arguments = ["--ignored", "--exact", "cases::below_a_panic::should_panic"];
    for exe in [stock(), suite()] {
        run(harness(exe, &arguments).env("NEXTEST", "1"))
            .failed()
            .says(&["below_a_panic::init_per_group`", "no disk"]);
    }
}

#[test]
fn a_group_with_hooks_runs_under_every_runner() {
    let arguments = ["--ignored", "--exact", "cases::grouped::has_an_init"];
    run(&mut harness(suite(), &arguments)).passed();
    run(&mut harness(stock(), &arguments)).passed();
    for exe in [stock(), suite()] {
        let shown =
            run(harness(exe, &[&arguments[..], &["--nocapture"]].concat()).env("NEXTEST", "1"))
                .passed();
        let lines = shown
            .stderr
            .lines()
            .filter(|line| line.ends_with("| hello from a node: of the group"));
        assert_eq!(lines.count(), 1, "{}", shown.text());
    }
}

/// Runs a test with rounds under stock libtest. Returns its output, and the numbers of the rounds
/// that ran.
fn rounds(name: &str) -> (Ran, Vec<u32>) {
    let ran = run(&mut harness(
        stock(),
        &[
            "--ignored",
            "--show-output",
            "--exact",
            &format!("rounds::{name}"),
        ],
    ));
    let text = ran.text();
    let rounds = text
        .lines()
        .filter_map(|line| line.strip_prefix("this is round ")?.parse().ok())
        .collect();
    (ran, rounds)
}

#[test]
fn stock_libtest_runs_the_rounds_of_a_test() {
    // `failed` has the data of the line that numbers the round or the attempt.
    // Libtest prints the messages about `should_panic`.
    for (name, failed, all, parts) in [
        (
            "until_any_fail",
            Some(["3", "5"]),
            &[1, 2, 3][..],
            &["that is enough"][..],
        ),
        // A failed round fails the test, as under `peer::main!()`.
        ("until_any_ok", Some(["1", "5"]), &[1, 2], &["too early"]),
        ("until_all_ok", None, &[1], &[]),
        (
            "fails_once",
            Some(["2", "3"]),
            &[1, 2, 3],
            &["the second one"],
        ),
        ("skips_once", None, &[1, 2, 3], &["not twice"]),
        (
            "skips_behind_a_failure",
            Some(["2", "not twice"]),
            &[1, 2],
            &["the first one"],
        ),
        ("panics_each_time", None, &[1, 2, 3], &[]),
        (
            "panics_but_once",
            Some(["2", "3"]),
            &[1, 2, 3],
            &["did not panic as expected"],
        ),
        (
            "panics_otherwise_once",
            Some(["1", "3"]),
            &[1, 2, 3],
            &["panic did not contain expected string", "another panic"],
        ),
    ] {
        let (ran, rounds) = rounds(name);
        let ran = if failed.is_none() {
            ran.passed()
        } else {
            ran.failed()
        };
        let is_numbered = |data: [&str; 2]| {
            lines_with(&ran.text(), &data)
                .iter()
                .any(|line| !line.contains(".rs:") && !line.starts_with("test result"))
        };
        assert!(failed.is_none_or(is_numbered), "{name}: {}", ran.text());
        assert_eq!(rounds, all, "{name}: {}", ran.text());
        ran.says(parts);
    }
}

#[test]
fn the_output_of_passing_tests_is_shown_with_nocapture() {
    let shown = run(&mut harness(
        stock(),
        &["--exact", "cases::passes", "--show-output"],
    ))
    .passed();
    let (_, shown) = shown
        .stdout
        .split_once("---- cases::passes stdout ----\n")
        .unwrap();
    assert_eq!(
        shown
            .lines()
            .filter(|line| line.ends_with("| hello from a node: passing"))
            .count(),
        2,
        "{shown}"
    );
}

#[test]
fn a_group_with_rounds_needs_a_harness_even_in_a_process_of_its_own() {
    for name in ["belongs_to_a_round", "panics"] {
        let arguments = ["--ignored", "--exact", &format!("rounds::repeated::{name}")];
        for nextest in [None, Some(("NEXTEST", "1"))] {
            let ran = run(harness(stock(), &arguments).envs(nextest)).failed();
            ran.says(&[
                "in a group that is repeated, which stock libtest does not support",
                "harness = false",
            ]);
        }
    }
    // A shuffled group has no order that stock libtest could break.
    run(&mut harness(
        stock(),
        &["--ignored", "--exact", "rounds::shuffled::is_run"],
    ))
    .passed();
}

#[test]
fn an_invalid_variable_is_refused() {
    for (name, value, valid) in [
        ("PEER_JOBS", "many", "256"),
        ("PEER_JOBS", "257", "256"),
        ("PEER_TIMETRAP_FACTOR", "0", "a number above 0"),
        ("PEER_KEEP_DIRS", "maybe", "1, true, yes or on"),
    ] {
        let reported = format!("{name} is `{value}`; set it to ");
        let ran = run(harness(suite(), &["--exact", "cases::passes"]).env(name, value));
        assert_eq!((ran.code, &*ran.stdout), (Some(2), ""), "{}", ran.text());
        assert_has_line(&ran.stderr, &[&reported, valid, ", or unset it"]);
        // Under the stock harness, the test that reads the variable fails, even with
        // `should_panic`.
        for test in ["cases::passes", "cases::passes_by_any_panic"] {
            let ran = run(harness(stock(), &["--exact", test]).env(name, value)).failed();
            assert_has_line(&ran.text(), &[&reported, valid]);
            ran.says(&["0 passed; 1 failed"]);
        }
    }
    for (name, value) in [("PEER_SEED", "x"), ("RUST_TEST_THREADS", "x")] {
        let ran = run(harness(suite(), &["--list"]).env(name, value));
        assert_eq!((ran.code, &*ran.stdout), (Some(2), ""), "{}", ran.text());
        ran.says(&[&format!("{name} is `{value}`; set it to ")]);
    }
    // A flag replaces the variable, which is then not read.
    run(harness(suite(), &["--exact", "cases::passes", "--jobs=9"]).env("PEER_JOBS", "many"))
        .passed()
        .says(&[" 1 passed"]);
    // The variable means what it means for libtest: with one thread, the first test times out.
    run(harness(suite(), &["--ignored", "cases::meets"]).env("RUST_TEST_THREADS", "1")).failed();
}
