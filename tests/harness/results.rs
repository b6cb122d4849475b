//! Runs both harnesses as a user does, and checks which tests run, what is printed, and the exit status.
//!
//! The cases are linked into `suite_main_stock`, which has the stock harness, and into `suite_main`, which runs under
//! `peer::main!()`.

use std::path::PathBuf;
use std::process::Command;

use support::suite::executable;
use support::{Ran, command, run, says};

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
    let line = include_str!("../suites/cases/cases.rs").lines().position(|line| line.contains(text)).unwrap();
    format!("tests/suites/cases/cases.rs:{}:", line + 1)
}

const PASSING: [&str; 5] =
    ["nested::passes_too", "passes", "passes_by_any_panic", "passes_by_its_panic", "passes_over_tcp"];

#[test]
fn passing_tests_pass_under_both_harnesses_and_print_nothing() {
    for ran in both(&["cases::"]) {
        let ran = ran.passed();
        ran.says(&["test result: ok. 5 passed; 0 failed; 18 ignored"]);
        for name in PASSING {
            let line =
                ran.stdout.lines().find(|line| line.starts_with("test") && line.contains(&format!("cases::{name} ")));
            assert!(line.is_some_and(|line| line.ends_with("... ok")), "{name}: {}", ran.text());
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
    names.extend(all.stdout.lines().filter(|line| !line.contains("passes")).map(str::to_owned));
    let mut listed: Vec<&str> = all.stdout.lines().collect();
    assert_eq!(listed.len(), 23, "{}", all.stdout);
    assert!(listed.iter().all(|line| line.starts_with("cases::") && line.ends_with(": test")), "{}", all.stdout);
    listed.sort_unstable();
    names.sort_unstable();
    assert_eq!(listed, names);
    // `--list` starts no node and prints nothing else: `PEER_BOOT_DEBUG` would show the steps of a boot.
    let debugged = run(harness(suite(), &["--list"]).env("PEER_BOOT_DEBUG", "1")).passed();
    assert_eq!((debugged.stdout, debugged.stderr), (all.stdout, String::new()));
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
            let ran = if passed == 0 { ran.passed_without_tests() } else { ran.passed() };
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
fn nocapture_shows_what_nodes_print_with_their_names() {
    for (test, node, said) in [("passes", "passes-", "passing"), ("passes_over_tcp", "passes_over_tcp-", "by TCP")] {
        for ran in both(&["--exact", &format!("cases::{test}"), "--nocapture"]) {
            let ran = ran.passed();
            let said = format!("| hello from a node: {said}");
            let lines = ran.stderr.lines().filter(|line| line.contains(&said));
            let nodes: Vec<&str> = lines.map(|line| line.split_once(" | ").unwrap().0).collect();
            assert_eq!(nodes.len(), if test == "passes" { 2 } else { 1 }, "{}", ran.text());
            assert!(nodes.iter().all(|name| name.contains(&format!("-cases-{node}"))), "{nodes:?}");
            assert!(nodes.len() == 1 || nodes[0] != nodes[1], "{nodes:?}");
        }
    }
}

#[test]
fn control_characters_of_other_programs_are_escaped() {
    for shows in ["--nocapture", "--test-threads=1"] {
        for ran in both(&["--exact", "cases::says_commands", "--ignored", shows]) {
            let ran = ran.failed();
            ran.says(&[r"| hello from a node: \u{1b}[?1049h10%\r20%", r"  as it has\u{9b}2J to"]);
            assert!(ran.text().chars().all(|c| !c.is_control() || c == '\n'), "{:?}", ran.text());
        }
    }
}

#[test]
fn tests_run_beside_each_other_or_one_after_the_other() {
    for ran in both(&["--ignored", "cases::meets", "--test-threads=2"]) {
        ran.passed().says(&["2 passed"]);
    }
    for ran in both(&["--ignored", "cases::meets", "--test-threads=1"]) {
        // The first test times out. The second one may pass, since the barrier still counts the first.
        ran.failed().says(&["timed out after 3s"]);
    }
}

#[test]
fn a_failed_assertion_is_reported_with_its_line_and_all_nodes() {
    for ran in case("fails_by_assertion") {
        let ran = ran.failed();
        let line = place("assert_eq!(nodes.len(), 3");
        ran.says(&["panicked at", &line, "three are a quorum", "left: 2", "right: 3"]);
        ran.says(&["peer test `cases::fails_by_assertion` panicked", "2 nodes:"]);
        let report = ran.text();
        let (_, nodes) = report.split_once("2 nodes:\n").unwrap();
        let (nodes, output) = nodes.split_once("\noutput of all nodes:\n").unwrap();
        // Options with default values are not shown.
        assert!(!nodes.contains("options:"), "{nodes}");
        let (stopped, running) = nodes.split_at(nodes.match_indices("(os pid ").nth(1).unwrap().0);
        says(stopped, &["-cases-fails_by_assertion-", "): down: stopped by its origin"]);
        says(stopped, &["command line: /", "--peer-node=1:self"]);
        // The command line of a running node is not shown.
        assert!(running.contains("): running") && !running.contains("command line"), "{running}");
        says(output, &["s nodes[1] | hello from a node: about to fail"]);
    }
}

#[test]
fn a_question_mark_is_reported_with_its_line() {
    for ran in case("fails_at_question_mark") {
        let at = format!("`cases::fails_at_question_mark` failed at {}", place("parse()?"));
        ran.failed().says(&[
            &at,
            "invalid digit found in string",
            "1 node:",
            "| hello from a node: before the question mark",
        ]);
    }
    for ran in case("fails_in_a_call") {
        let at = format!("`cases::fails_in_a_call` failed at {}", place("call(boom, ()).await?;"));
        let panic = format!("panicked at {}", place("panic!(\"a remote panic\")"));
        ran.failed().says(&[&at, "::boom` on node `", &panic, "a remote panic", "remote backtrace", "): running"]);
    }
}

#[test]
fn the_options_of_a_node_are_reported_and_secrets_are_not() {
    for ran in case("fails_with_options") {
        let ran = ran.failed();
        ran.says(&["as it has to", "2 nodes:", "args: [\"--shard\", \"a b\"]", "env: [SECRET]"]);
        ran.says(&["connection: Tcp(0)", "frame_limit: 9999", "| hello from a node: tuned"]);
        assert!(!ran.text().contains("hidden"), "{}", ran.text());
    }
}

#[test]
fn should_panic_works_with_and_without_a_message() {
    for ran in case("does_not_panic") {
        ran.failed().says(&["did not panic as expected"]);
    }
    for ran in case("panics_otherwise") {
        ran.failed().says(&["panic did not contain expected string", "something else", "no quorum"]);
    }
    // A time-out is not the expected panic.
    for ran in case("takes_too_long_to_panic") {
        ran.failed().says(&["timed out after 300ms"]);
    }
}

#[test]
fn a_skip_is_no_failure_even_with_should_panic() {
    let [stock, ours] = case("skips_itself").map(Ran::passed);
    stock.says(&["cases::skips_itself - should panic ... ok", "1 passed; 0 failed"]);
    ours.says(&["ignored, there is no tun device here", "0 passed; 0 failed; 1 ignored"]);
    let shown = run(&mut harness(self::stock(), &["--ignored", "--show-output", "--exact", "cases::skips_itself"]));
    shown.passed().says(&["skipped: there is no tun device here"]);
}

#[test]
fn a_timetrap_is_reported_with_the_nodes_as_they_were() {
    for ran in case("takes_too_long") {
        let at = format!("({}", place("async fn takes_too_long("));
        ran.failed().says(&[
            &at,
            "timed out after 3s",
            "1 node:",
            "): running",
            "| hello from a node: before the trap",
        ]);
    }
}

#[test]
fn a_lost_link_fails_the_test_with_a_report() {
    for ran in case("is_taken_down_by_a_peer") {
        let ran = ran.failed();
        ran.says(&["failed because a node went down:", "): down: exit status 5", "peer_down: Crash"]);
        ran.says(&["--peer-node=1:self --crashing", "args: [\"--crashing\"]", "| halting", "2 nodes:"]);
        // The other node went down too, but that does not fail the test.
        ran.says(&["): down: exit status 4"]);
        // The report shows each fact about a node once.
        for (said, times) in [("--peer-node=1:self --crashing", 1), ("| halting", 2), ("peer_down: ", 1)] {
            assert_eq!(ran.text().matches(said).count(), times, "`{said}` in {}", ran.text());
        }
    }
}

#[test]
fn a_blocked_thread_is_abandoned_and_cannot_use_nodes() {
    let runs = [stock(), suite()].map(|exe| {
        std::thread::spawn(|| {
            let arguments = ["--ignored", "cases::blocks", "--test-threads=1", "--nocapture"];
            run(&mut harness(exe, &arguments))
        })
    });
    for ran in runs {
        let ran = ran.join().unwrap().failed();
        ran.says(&["1 passed; 1 failed", "timed out after 3s"]);
        ran.says(&["its thread was still blocked after 1s and was abandoned"]);
        ran.says(&["abandoned: true; true"]);
    }
}

#[test]
fn every_step_of_a_boot_is_shown_when_asked_for() {
    for name in ["passes", "passes_over_tcp"] {
        for exe in [stock(), suite()] {
            let arguments = ["--exact", &format!("cases::{name}"), "--nocapture"];
            let ran = run(harness(exe, &arguments).env("PEER_BOOT_DEBUG", "1")).passed();
            let mut rest = ran.stderr.as_str();
            for step in [": spawned as os pid ", ": hello received", ": started", ": down: its test or group ended"] {
                let Some((line, after)) = rest.split_once(step) else { panic!("no `{step}` in {}", ran.text()) };
                let (_, time) = line.rsplit_once("boot +").unwrap();
                assert!(time.trim_end_matches("ms").parse::<f64>().is_ok(), "{time}");
                rest = after;
            }
            ran.says(&["read the boot specification", "hello said"]);
            assert_eq!(ran.text().contains(": connected"), name == "passes_over_tcp");
        }
    }
    let quiet = run(harness(stock(), &["--exact", "cases::passes", "--nocapture"]).env("PEER_BOOT_DEBUG", "0"));
    assert!(!quiet.passed().text().contains("boot +"));
}

#[test]
fn a_hook_that_panics_is_not_the_panic_that_a_test_should_end_with() {
    let arguments = ["--ignored", "--exact", "cases::below_a_panic::should_panic"];
    for exe in [stock(), suite()] {
        run(harness(exe, &arguments).env("NEXTEST", "1")).failed().says(&["below_a_panic::init_per_group`", "no disk"]);
    }
}

#[test]
fn a_group_with_hooks_runs_under_every_runner() {
    let arguments = ["--ignored", "--exact", "cases::grouped::has_an_init"];
    run(&mut harness(suite(), &arguments)).passed();
    run(&mut harness(stock(), &arguments)).passed();
    for exe in [stock(), suite()] {
        let shown = run(harness(exe, &[&arguments[..], &["--nocapture"]].concat()).env("NEXTEST", "1")).passed();
        let lines = shown.stderr.lines().filter(|line| line.ends_with("| hello from a node: of the group"));
        assert_eq!(lines.count(), 1, "{}", shown.text());
    }
}

/// Runs a test with rounds under stock libtest. Returns its output, and the numbers of the rounds that ran.
fn rounds(name: &str) -> (Ran, Vec<u32>) {
    let ran = run(&mut harness(stock(), &["--ignored", "--show-output", "--exact", &format!("rounds::{name}")]));
    let text = ran.text();
    let rounds = text.lines().filter_map(|line| line.strip_prefix("this is round ")?.parse().ok()).collect();
    (ran, rounds)
}

#[test]
fn stock_libtest_runs_the_rounds_of_a_test() {
    for (name, passes, all, parts) in [
        ("until_any_fail", false, &[1, 2, 3][..], &["round 3 of 5", "that is enough"][..]),
        // A failed round fails the test, as under `peer::main!()`.
        ("until_any_ok", false, &[1, 2], &["round 1 of 5", "too early"]),
        ("until_all_ok", true, &[1], &[]),
        ("fails_once", false, &[1, 2, 3], &["round 2 of 3", "the second one"]),
        ("skips_once", true, &[1, 2, 3], &["skipped: not twice"]),
        ("skips_behind_a_failure", false, &[1, 2], &["the first one", "skipped: not twice"]),
        ("panics_each_time", true, &[1, 2, 3], &[]),
        ("panics_but_once", false, &[1, 2, 3], &["did not panic as expected", "round 2 of 3"]),
        ("panics_otherwise_once", false, &[1, 2, 3], &["panic did not contain expected string", "another panic"]),
    ] {
        let (ran, rounds) = rounds(name);
        let ran = if passes { ran.passed() } else { ran.failed() };
        assert_eq!(rounds, all, "{name}: {}", ran.text());
        ran.says(parts);
    }
}

#[test]
fn the_output_of_passing_tests_is_shown_with_nocapture() {
    let shown = run(&mut harness(stock(), &["--exact", "cases::passes", "--show-output"])).passed();
    let (_, shown) = shown.stdout.split_once("---- cases::passes stdout ----\n").unwrap();
    assert_eq!(shown.lines().filter(|line| line.ends_with("| hello from a node: passing")).count(), 2, "{shown}");
}

#[test]
fn a_group_with_rounds_needs_a_harness_even_in_a_process_of_its_own() {
    for name in ["belongs_to_a_round", "panics"] {
        let arguments = ["--ignored", "--exact", &format!("rounds::repeated::{name}")];
        for nextest in [None, Some(("NEXTEST", "1"))] {
            let ran = run(harness(stock(), &arguments).envs(nextest)).failed();
            ran.says(&["in a group that is repeated, which stock libtest does not support", "harness = false"]);
        }
    }
    // A shuffled group has no order that stock libtest could break.
    run(&mut harness(stock(), &["--ignored", "--exact", "rounds::shuffled::is_run"])).passed();
}

#[test]
fn an_invalid_variable_is_refused() {
    for (name, value, valid) in [
        ("PEER_JOBS", "many", "a whole number from 1 to 256 ("),
        ("PEER_JOBS", "257", "a whole number from 1 to 256 ("),
        ("PEER_TIMETRAP_FACTOR", "0", "a number above 0"),
        ("PEER_KEEP_DIRS", "maybe", "1, true, yes or on"),
    ] {
        let reported = format!("{name} is `{value}`; set it to {valid}");
        let ran = run(harness(suite(), &["--exact", "cases::passes"]).env(name, value));
        assert_eq!((ran.code, &*ran.stdout), (Some(2), ""), "{}", ran.text());
        ran.says(&[&reported, ", or unset it"]);
        // Under the stock harness, the test that reads the variable fails, even with `should_panic`.
        for test in ["cases::passes", "cases::passes_by_any_panic"] {
            let ran = run(harness(stock(), &["--exact", test]).env(name, value)).failed();
            ran.says(&[&reported, "0 passed; 1 failed"]);
        }
    }
    for (name, value) in [("PEER_SEED", "x"), ("RUST_TEST_THREADS", "x")] {
        let ran = run(harness(suite(), &["--list"]).env(name, value));
        assert_eq!((ran.code, &*ran.stdout), (Some(2), ""), "{}", ran.text());
        ran.says(&[&format!("{name} is `{value}`; set it to a whole number")]);
    }
    // A flag replaces the variable, which is then not read.
    run(harness(suite(), &["--exact", "cases::passes", "--jobs=9"]).env("PEER_JOBS", "many"))
        .passed()
        .says(&[" 1 passed"]);
    // The variable means what it means for libtest: with one thread, the first test times out.
    run(harness(suite(), &["--ignored", "cases::meets"]).env("RUST_TEST_THREADS", "1")).failed();
}
