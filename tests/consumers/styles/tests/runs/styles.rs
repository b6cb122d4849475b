//! The verdict and the first cause do not depend on how a test is written.

use peer::{Reason, block_on};

use crate::run::{LONG, RUNNERS, Ran, Run, Runner, executable, planted, send};

const STYLES: [&str; 5] = [
    "returns_a_failure",
    "panics",
    "annotated",
    "annotated_guarded",
    "annotated_panics_on_a_thread",
];

/// Plain tests whose error `peer` cannot see. They have the crashes and the output of their
/// servers.
const UNSEEN: [&str; 4] = ["plain", "guarded", "on_a_thread", "in_tokio"];

/// The report of a failure, or the last output with the way to a report.
fn check_unseen(scenario: &str, test: &str, ran: &Ran) {
    match scenario {
        "healthy" => assert_eq!(ran.section(test), None),
        "segv" | "unnoticed" => assert!(
            cause(test, ran).contains(&planted("segv")),
            "{test}:\n{}",
            ran.text
        ),
        _ => {
            let file = ran
                .text
                .split_whitespace()
                .find(|word| word.ends_with("plain-tests.txt"));
            let saved = file
                .map(|file| std::fs::read_to_string(file).unwrap())
                .unwrap_or_default();
            let output = saved
                .split("\n---- ")
                .find(|it| it.starts_with(&format!("{test} ")))
                .or(ran.section(test));
            assert!(
                output.unwrap().contains("request: ") && ran.text.contains("`#[peer_test]`"),
                "{test}:\n{}",
                ran.text
            );
        }
    }
}

/// Runs `scenario` in all styles under both runners. Passes each test's name and run to `check`.
fn in_all_styles(scenario: &str, check: impl Fn(&str, &Ran)) {
    for runner in RUNNERS {
        for (target, styles) in [("failures", &STYLES[..]), ("own_runner", &["own_runner"])] {
            let ran = Run::start(runner, target, &[&format!("{scenario}::")], 2, "").finish();
            assert_eq!(ran.has_passed, scenario == "healthy", "{}", ran.text);
            styles
                .iter()
                .for_each(|style| check(&format!("{scenario}::{style}"), &ran));
            if target == "failures" {
                UNSEEN.iter().for_each(|style| {
                    check_unseen(scenario, &format!("{scenario}::{style}"), &ran)
                });
            }
        }
    }
}

/// The report's lines before the one that says how the test has failed, and that line.
fn cause<'a>(test: &str, ran: &'a Ran) -> &'a str {
    let section = ran
        .section(test)
        .unwrap_or_else(|| panic!("{test} has no section:\n{}", ran.text));
    let end = section
        .find(&format!("test `{test}`"))
        .unwrap_or_else(|| panic!("{test} has no report:\n{section}"));
    &section[..end + section[end..].find("\n\n").unwrap()]
}

fn names_the_line(scenario: &str, bug: &str, what: &str) {
    in_all_styles(scenario, |test, ran| {
        let line = cause(test, ran)
            .lines()
            .rfind(|line| !line.contains(" | ") && line.contains(&planted(bug)));
        assert!(
            line.is_some() && cause(test, ran).contains(what),
            "{test}:\n{}",
            ran.section(test).unwrap()
        );
    });
}

#[test]
fn a_crash() {
    names_the_line("segv", "segv", &Reason::Killed(11).to_string());
}

#[test]
fn a_crash_that_the_test_does_not_notice() {
    names_the_line("unnoticed", "segv", &Reason::Killed(11).to_string());
}

#[test]
fn a_panic() {
    names_the_line("panic", "panic", "no such note");
}

#[test]
fn a_deadlock() {
    names_the_line("deadlock", "deadlock", "deadlock");
    names_the_line("deadlock_unix", "deadlock", "a thread");
}

#[test]
fn the_order_of_guards_fails_no_healthy_cluster() {
    in_all_styles("healthy", |test, ran| assert_eq!(ran.section(test), None));
}

#[test]
fn a_server_that_follows_a_guard_is_not_blamed_for_a_wrong_answer() {
    in_all_styles("wrong", |test, ran| {
        let (cause, section) = (cause(test, ran), ran.section(test).unwrap());
        let blames = |line: &str| !line.contains(" | ") && line.contains("the leader is gone");
        assert!(
            cause.contains("a wrong note") && !cause.lines().any(blames),
            "{test}:\n{section}"
        );
        assert!(
            section.contains("request: ping") && !section.contains("): down"),
            "{test}:\n{section}"
        );
    });
}

fn other(runner: Runner, test: &str) -> String {
    let ran = Run::start(runner, "failures", &[test, "healthy::plain"], 1, "").finish();
    assert!(!ran.has_passed, "{}", ran.text);
    ran.section(&format!("others::{test}"))
        .expect(&ran.text)
        .to_owned()
}

#[test]
fn a_test_that_returns_an_exit_code_has_the_output_of_its_server() {
    for runner in RUNNERS {
        let section = other(runner, "returns_an_exit_code");
        assert!(
            section.contains("request: before the exit code") && !section.contains("request: ping"),
            "{section}"
        );
    }
}

#[test]
fn a_stripped_executable_shows_the_output_as_it_arrives() {
    let copy = executable("failures").with_file_name(peer::random_name("stripped"));
    assert!(
        std::process::Command::new("strip")
            .arg("-o")
            .args([&copy, executable("failures")])
            .status()
            .unwrap()
            .success()
    );
    let ran = Run::of(
        &[
            copy.to_str().unwrap(),
            "deadlock::guarded",
            "healthy::plain",
        ],
        "",
    )
    .finish();
    std::fs::remove_file(copy).unwrap();
    assert!(
        ran.section("deadlock::guarded")
            .expect(&ran.text)
            .contains("request: deadlock"),
        "{}",
        ran.text
    );
}

#[test]
fn a_strict_verdict_needs_no_symbol() {
    let (own, copy) = (
        executable("failures"),
        peer::priv_dir().unwrap().join("stripped"),
    );
    assert!(
        std::process::Command::new("strip")
            .arg("-o")
            .args([&copy, own])
            .status()
            .unwrap()
            .success()
    );
    let server = format!(
        "STYLES_SERVER={}",
        peer::cargo_bin("notes").unwrap().display()
    );
    for (program, threads) in [(own, "--test-threads=1"), (&copy, "--test-threads=8")] {
        let ran = Run::of(
            &[
                "env",
                "PEER_STRICT=1",
                &server,
                program.to_str().unwrap(),
                threads,
                "healthy::",
            ],
            "",
        )
        .finish();
        // The other styles have guards that drop the leader first.
        let passed = STYLES
            .into_iter()
            .chain(UNSEEN)
            .filter(|it| ran.section(&format!("healthy::{it}")).is_none());
        assert!(
            passed.eq(["returns_a_failure", "annotated", "plain", "in_tokio"]),
            "{}",
            ran.text
        );
    }
}

#[test]
fn a_crash_behind_another_thread_gets_one_report() {
    for test in ["crashes_in_a_pool", "panics_in_a_scoped_thread"] {
        let ran = Run::start(Runner::Libtest, "failures", &[test], 1, "").finish();
        let section = ran
            .section(&format!("others::{test}"))
            .and_then(|it| it.split("\ntest result").next());
        let section = section.expect(&ran.text);
        assert!(
            section.contains(&planted("segv")) && section.matches("/index.html").count() == 1,
            "{section}"
        );
    }
}

#[test]
fn a_hang_is_diagnosed_if_the_test_panics_after_its_helper_has_dropped_the_guard() {
    for test in ["unwraps_late_plain", "unwraps_late_annotated"] {
        let section = other(Runner::Libtest, test);
        assert!(section.contains(&planted("deadlock")), "{section}");
    }
}

#[test]
fn a_time_out_attribute_gets_a_report() {
    for runner in RUNNERS {
        let section = other(runner, "is_timed_out");
        assert!(section.contains(&planted("deadlock")), "{section}");
    }
}

/// Only these words mark the report or the note about a test that has no verdict yet.
const STILL_RUNNING: &str = "is still running after";

#[test]
fn a_plain_test_that_hangs_is_reported_while_it_runs() {
    let program = executable("failures").to_str().unwrap();
    let run = Run::of(
        &["env", "PEER_TIMETRAP_FACTOR=0.1", program, "hangs_for_ever"],
        "",
    );
    block_on(run.shell.wait_for_line(STILL_RUNNING).timeout(LONG)).unwrap();
    send("KILL", run.pid());
    let ran = run.finish();
    assert!(ran.text.contains(&planted("deadlock")), "{}", ran.text);
}

#[test]
fn a_slow_plain_test_is_not_reported_for_a_panic_that_it_allows() {
    let program = executable("failures").to_str().unwrap();
    let ran = Run::of(
        &[
            "env",
            "PEER_TIMETRAP_FACTOR=0.02",
            program,
            "is_slow_after_an_allowed_panic",
        ],
        "",
    )
    .finish();
    assert!(
        ran.has_passed
            && ran.text.contains(STILL_RUNNING)
            && !ran.text.contains(&planted("panic"))
            && !ran.text.contains("/index.html"),
        "{}",
        ran.text
    );
}

#[test]
fn a_plain_test_that_nextest_terminates_is_reported() {
    let run = Run::start(Runner::Nextest, "failures", &["hangs_for_ever"], 1, "");
    send("TERM", run.recorded("hangs")[0]);
    let ran = run.finish();
    assert!(
        !ran.has_passed && ran.text.contains(&planted("deadlock")),
        "{}",
        ran.text
    );
}

#[test]
fn an_exit_outside_the_teardown_still_fails_the_test() {
    let says = |test, text: &str| {
        let section = other(Runner::Libtest, test);
        let page = section
            .lines()
            .find(|line| line.ends_with("/index.html"))
            .expect(&section);
        let summary = std::fs::read_to_string(
            page[page.find('/').unwrap()..].replace("index.html", "summary.json"),
        )
        .unwrap();
        assert!(
            summary.contains(r#""verdict":"crashed""#) && section.contains(text),
            "{section}"
        );
    };
    says(
        "goes_on_after_a_drop",
        "note: the test had just dropped `notes#1`",
    );
    says("kills_the_leader", "the leader is gone");
    says(
        "drops_a_connection",
        "the reason may be that the test dropped something that it needs",
    );
}

#[test]
fn a_teardown_excuses_no_trap() {
    for test in [
        "dangles_plain",
        "dangles_annotated",
        "dangles_after_an_error",
    ] {
        let ran = Run::start(Runner::Libtest, "failures", &[test], 1, "").finish();
        let headline = ran
            .text
            .lines()
            .find(|line| line.contains(&Reason::Killed(11).to_string()));
        assert!(
            !ran.has_passed && headline.is_some_and(|line| line.contains(&planted("dangle"))),
            "{}",
            ran.text
        );
    }
}

#[test]
fn a_probe_that_uses_up_a_server_is_named() {
    let section = other(Runner::Libtest, "probes_the_only_connection");
    assert!(
        section.contains("Connection refused")
            && section.contains("if it serves only one connection, `Ready::Tcp` has used that up"),
        "{section}"
    );
}

#[test]
fn a_crash_precedes_the_exit_of_an_ignored_client() {
    let section = other(Runner::Libtest, "an_ignored_client_fails_first");
    assert!(
        section.lines().next().unwrap().contains(&planted("segv")),
        "{section}"
    );
}

#[test]
fn threads_belong_to_their_test_and_pools_break_no_test() {
    for (module, threads) in [
        ("serial::", 1),
        ("plain_owner::", 2),
        ("annotated_owner::", 2),
        ("job_with_a_thread::", 2),
    ] {
        let ran = Run::start(Runner::Libtest, "threads", &[module], threads, "").finish();
        assert!(
            ran.has_passed && ran.text.contains("3 passed"),
            "{}",
            ran.text
        );
    }
}
