//! Runs suites under cargo-nextest: checks reports of failed, hanging and interrupted tests, and
//! the budget of nodes.

use std::collections::HashMap;
use std::process::Command;

use peer::prelude::*;
use support::budget::{fill_the_budget, most_nodes_of};
use support::dumps::{BOTH, bundles, dumping, location, location_in, text};
use support::installed::installed_by;
use support::runs::{
    Run, assert_has_line, interrupted, interrupted_twice, lines_with, mentions,
    says_where_they_were, start,
};
use support::suite::{cargo, executable};
use support::{Folder, run, says};

fn needs_nextest() {
    installed_by("cargo-nextest", "cargo install --locked cargo-nextest");
}

/// Returns a command that runs these targets under nextest, with these arguments.
pub(crate) fn nextest(arguments: &[&str], targets: &[&str]) -> Command {
    needs_nextest();
    for target in targets {
        executable(target);
    }
    cargo(
        &[&["nextest", "run", "--color=never"], arguments].concat(),
        targets,
    )
}

/// Runs tests of both hanging suites, since nextest runs targets with either harness.
fn hanging(tests: &[&str]) -> Run {
    // The same number of tests runs at once on every machine.
    let arguments = ["--no-fail-fast", "--test-threads=2"];
    start(
        nextest(&arguments, &["suite_hanging", "suite_hanging_stock"]),
        tests,
        None,
    )
}

#[peer_test(timetrap = "off")]
async fn under_nextest_other_tests_finish_and_a_hanging_test_is_named() {
    let ran = hanging(&["hanging::passes", "with_a_limit"]).ended();
    assert_eq!(ran.code, Some(100), "{}", ran.text());
    for suite in ["suite_hanging", "suite_hanging_stock"] {
        says_where_they_were(&ran, suite);
        for (word, test) in [
            ("PASS", "passes"),
            ("FAIL", "with_a_limit::awaits"),
            ("FAIL", "with_a_limit::blocks"),
        ] {
            let end = format!(" peer-suites::{suite} hanging::{test}");
            let is_it = |line: &str| line.trim_start().starts_with(word) && line.ends_with(&end);
            assert!(
                ran.stderr.lines().any(is_it),
                "no `{word} ..{end}` in {}",
                ran.text()
            );
        }
    }
    ran.says(&["8 tests run: 4 passed, 4 failed"]);
}

#[peer_test(timetrap = "off")]
async fn under_nextest_an_idle_variable_gets_one_line_in_a_run() {
    let mut tests = nextest(
        &["hanging::passes"],
        &["suite_hanging", "suite_hanging_stock"],
    );
    let ran = run(tests.envs([("PEER_CAMPAIN", "1h"), ("PEER_SHRINK", "1")])).passed();
    for name in ["PEER_CAMPAIN", "PEER_SHRINK"] {
        assert_eq!(lines_with(&ran.stderr, &[name]).len(), 1, "{}", ran.text());
    }
}

#[peer_test(timetrap = "off")]
async fn under_nextest_an_interrupted_campaign_leaves_its_summary() {
    for suite in ["suite_network", "suite_network_stock"] {
        support::campaigns::an_interrupt_leaves_the_summary(nextest(
            &["--run-ignored=all"],
            &[suite],
        ));
    }
}

/// Returns the failure messages in nextest's JUnit report, by suite and test. nextest takes them
/// from standard error.
fn reasons_by_nextest(suites: &[&str], tests: &[&str]) -> HashMap<String, String> {
    let folder = Folder::new();
    let (config, report) = (folder.path("nextest.toml"), folder.path("junit.xml"));
    let profile = "[profile.reasons]\nleak-timeout = \"2s\"\n[profile.reasons.junit]\npath = ";
    std::fs::write(&config, format!("{profile}{report:?}\n")).unwrap();
    let arguments = [
        "--no-fail-fast",
        "--run-ignored=all",
        "--profile=reasons",
        "--config-file",
    ];
    let mut nextest = nextest(
        &[&arguments[..], &[config.to_str().unwrap()]].concat(),
        suites,
    );
    nextest.env("RUST_BACKTRACE", "0").args([
        "-E",
        &tests
            .iter()
            .map(|test| format!("test(={test})"))
            .collect::<Vec<_>>()
            .join(" + "),
    ]);
    let ran = run(&mut nextest);
    assert_eq!(ran.code, Some(100), "{}", ran.text());
    let text = std::fs::read_to_string(&report).unwrap();
    let attribute = |element: &str, name: &str| {
        let (_, value) = element.split_once(&format!(" {name}=\""))?;
        Some(value.split_once('"')?.0.to_owned())
    };
    let cases = text.split("<testcase").skip(1).map(|case| {
        let (case, failure) = case.split_once("<failure").unwrap_or((case, ""));
        let name = format!(
            "{} {}",
            attribute(case, "classname").unwrap(),
            attribute(case, "name").unwrap()
        );
        (
            name,
            attribute(failure.split('>').next().unwrap_or_default(), "message").unwrap_or_default(),
        )
    });
    cases.collect()
}

#[peer_test(timetrap = "off")]
async fn failures_without_a_panic_are_reported() {
    let case = |code| location_in("cases/cases.rs", &[code]);
    let exited = Reason::Exited(5).to_string();
    // Each test with the data that its message must have.
    type Reported<'a> = &'a [(&'a str, &'a [&'a str])];
    let both: Reported<'_> = &[
        (
            "cases::fails_at_question_mark",
            &[
                "Error: ",
                "cases::fails_at_question_mark",
                &case("parse()?"),
                "invalid digit found in string",
            ],
        ),
        (
            "cases::fails_in_a_call",
            &[&(case("a remote panic") + "5"), "a remote panic"],
        ),
        ("cases::fails_by_assertion", &[&case("three are a quorum")]),
        (
            "cases::is_taken_down_by_a_peer",
            &[&case("fn is_taken_down_by_a_peer"), &exited],
        ),
        (
            "cases::takes_too_long",
            &[&case("fn takes_too_long("), "3s"],
        ),
        (
            "cases::takes_too_long_to_panic",
            &[&case("fn takes_too_long_to_panic"), "300ms"],
        ),
        (
            "cases::does_not_panic",
            &[&case("fn does_not_panic"), "panic"],
        ),
    ];
    let groups: Reported<'_> = &[
        ("verdicts::leaks", &["sleep 1000"]),
        (
            "inits::fails::is_skipped",
            &[
                "Error: ",
                "inits::fails::init_per_group",
                "tests/suites/groups/inits.rs:",
            ],
        ),
        (
            "inits::hangs::is_skipped",
            &["inits::hangs::init_per_group", "500ms"],
        ),
        (
            "everywhere::fails_in_one_rank",
            &["nodes[1]", "invalid digit found in string"],
        ),
        (
            "crashes::between_tests::takes_it_down",
            &["crashes::between_tests::init_per_group", &exited],
        ),
    ];
    let hanging: Reported<'_> = &[
        (
            "hanging::exits",
            &["Error: ", "hanging::exits", "std::process::exit"],
        ),
        ("evidence::asserts_after_a_crash", &["SIGABRT"]),
    ];
    let of = [
        ("suite_main_stock", both),
        ("suite_main", both),
        ("suite_groups", groups),
        ("suite_hanging", hanging),
        ("suite_hanging_stock", hanging),
    ];
    let tests: Vec<&str> = of
        .iter()
        .flat_map(|(_, reported)| reported.iter().map(|(test, _)| *test))
        .collect();
    let found = reasons_by_nextest(&of.map(|(suite, _)| suite), &tests);
    for (suite, reported) in of {
        for (test, data) in reported {
            let message = &found[&format!("peer-suites::{suite} {test}")];
            assert!(
                data.iter().all(|part| mentions(message, part)),
                "{suite} {test} should report {data:?}: `{message}`"
            );
        }
    }
}

#[peer_test(timetrap = "off")]
async fn under_nextest_a_failed_test_of_a_sequence_reports_that_it_ran_alone() {
    let mut nextest = nextest(&["--no-fail-fast"], &["suite_groups"]);
    let (in_it, in_none) = ("sequence::breaks::breaks_it", "verdicts::fails");
    let ran = run(nextest
        .args(["-E", &format!("test(={in_it}) + test(={in_none})")])
        .env("RUST_BACKTRACE", "0"));
    assert_eq!(ran.code, Some(100), "{}", ran.text());
    let reported = "  no quorum\n\n    this test ran alone: nextest runs each test of a sequence \
                    in its own process, so the 2 earlier tests did not run here\n";
    ran.says(&[reported]);
    assert_eq!(ran.text().matches("ran alone").count(), 1, "{}", ran.text());
}

/// The panic is printed twice: once for a reader, and once on a line of its own that nextest
/// searches for.
#[peer_test(timetrap = "off")]
async fn under_nextest_a_panic_is_in_the_report_and_the_reason() {
    let suites = ["suite_main", "suite_groups"];
    let mut nextest = nextest(&["--no-fail-fast", "--run-ignored=all"], &suites);
    let tests = [
        "cases::fails_by_assertion",
        "panics::fails_for_a_task",
        "panics::catches_it",
    ];
    nextest.args([
        "-E",
        &tests.map(|test| format!("test(={test})")).join(" + "),
    ]);
    let ran = run(nextest.env("RUST_BACKTRACE", "0"));
    assert_eq!(ran.code, Some(100), "{}", ran.text());
    for (said, times) in [
        ("three are a quorum", 2),
        ("the task ended badly", 2),
        ("of three\n", 1),
    ] {
        assert_eq!(
            ran.text().matches(said).count(),
            times,
            "`{said}` in:\n{}",
            ran.text()
        );
    }
    ran.says(&["s thread 'tokio-rt-worker' panicked at tests/suites/groups/panics.rs:"]);
    // Output that is shown at once is not repeated in the report.
    assert_eq!(
        ran.text()
            .matches("hello from a node: about to fail")
            .count(),
        1,
        "{}",
        ran.text()
    );
}

#[peer_test(timetrap = "off")]
async fn an_interrupt_ends_what_nextest_runs() {
    let ran = interrupted(hanging(&["without_one"]), 2);
    assert_eq!(ran.code, Some(100), "{}", ran.text());
    ran.says(&[
        "interrupt: 2 tests still running",
        "2/4 tests run: 0 passed, 2 failed",
    ]);
}

#[peer_test(timetrap = "off")]
async fn a_second_interrupt_kills_the_tests_of_nextest() {
    let ran = interrupted_twice(
        hanging(&["without_one"]),
        2,
        "interrupt: 2 tests still running",
    );
    assert_eq!(ran.code, Some(100), "{}", ran.text());
    ran.says(&["2/4 tests run: 0 passed, 2 failed"]);
}

/// Returns a command that runs the matching tests of these targets, ignored ones included.
fn chosen(targets: &[&str], filter: &str) -> Command {
    nextest(
        &["--run-ignored=all", "--test-threads=8", "-E", filter],
        targets,
    )
}

#[peer_test(timetrap = "off")]
async fn processes_of_nextest_share_one_budget() {
    fill_the_budget(|| vec![chosen(&["suite_weights_stock"], "test(/^sized::/)")]);
}

#[peer_test(timetrap = "off")]
async fn nodes_of_groups_are_in_the_budget_of_all_processes_of_nextest() {
    // `harness` has stock libtest, which does not support groups with rounds.
    let targets = ["suite_weights", "suite_held", "suite_weights_stock"];
    let filter = "(test(/weights::/) - test(/heavy/) - (binary(suite_weights_stock) & \
                  test(/pair/))) + binary(suite_held)";
    fill_the_budget(|| vec![chosen(&targets, filter)]);
}

#[peer_test(timetrap = "off")]
async fn groups_that_exceed_the_budget_still_run() {
    let most = most_nodes_of(
        vec![chosen(
            &["suite_weights", "suite_weights_stock"],
            "test(/weights::.*heavy/)",
        )],
        &Folder::new().path(""),
    );
    // `heavy::three` has three nodes beside the one of its group.
    assert!(most >= 4, "{most} nodes at once");
}

/// Runs the cells of `tests/survival` that need nextest. Exclusive, since their deadlines are two
/// seconds.
#[peer_test(timetrap = "off", exclusive)]
async fn nothing_survives_the_end_of_nextest() {
    needs_nextest();
    let folder = Folder::new();
    let mut survival = cargo(&["test"], &["survival"]);
    survival.args([
        "--",
        "--ignored",
        "--exact",
        "nothing_survives_the_end_of_nextest",
    ]);
    // Needs a budget of its own, since this exclusive test holds all slots.
    run(survival.env("XDG_RUNTIME_DIR", folder.path("")))
        .passed()
        .says(&["test result: ok. 1 passed"]);
}

#[peer_test(timetrap = "off")]
async fn under_nextest_a_skip_shows_its_reason_and_fails_on_request() {
    let mut nextest = nextest(
        &["--run-ignored=all", "--no-fail-fast", "cases::skips_itself"],
        &["suite_main_stock", "suite_main"],
    );
    let ran = run(&mut nextest).passed();
    let why = "there is no tun device here";
    assert_eq!(
        lines_with(&ran.stderr, &["[peer]", "cases::skips_itself", why]).len(),
        2,
        "{}",
        ran.text()
    );
    let ran = run(nextest.env("PEER_FAIL_ON_SKIP", "1"));
    ran.says(&["0 passed, 2 failed"]);
    assert_has_line(&ran.text(), &["PEER_FAIL_ON_SKIP", why]);
}

#[peer_test(timetrap = "off")]
async fn a_test_that_nextest_terminates_leaves_its_report_and_its_bundle() {
    let folder = Folder::new();
    let config = folder.path("nextest.toml");
    std::fs::write(
        &config,
        "[profile.default]\nslow-timeout = { period = \"5s\", terminate-after = 1 }",
    )
    .unwrap();
    let arguments = [
        "--no-fail-fast",
        "-j2",
        "evidence::deadlocks",
        "--config-file",
        config.to_str().unwrap(),
    ];
    let ran = run(&mut dumping(nextest(&arguments, &BOTH), &folder));
    for (bundle, summary) in bundles::<2>(&folder) {
        ran.says(&["2 timed out", bundle.to_str().unwrap()]);
        assert_eq!(summary["first_cause"]["class"], "proof");
        says(
            &summary["first_cause"]["sites"],
            &[&location("let _second")],
        );
        says(text(bundle.join("stacks.txt")), &[&location("let _second")]);
    }
}

#[peer_test(timetrap = "off")]
async fn under_nextest_a_passing_test_shows_its_caveats() {
    needs_nextest();
    // One test has `peer::main!()`, and one has stock libtest.
    let tests = "test(=caveats::histories) + test(=stop::policies::stdio::frozen_halt_within)";
    let ran = run(&mut cargo(
        &[
            "nextest",
            "run",
            "--color=never",
            "--run-ignored=all",
            "-E",
            tests,
        ],
        &["verdicts", "it"],
    ));
    ran.says(&["2 passed", "was killed with SIGKILL"]);
    assert_has_line(&ran.text(), &["caveats::histories", "history.check()"]);
}
