//! Hooks under stock libtest, and shared fixtures under every runner.

use crate::run::{Ran, Run, Runner, planted};

/// Each way to run a group once: by its runner, its target and its module.
const ONCE: [(Runner, &str, &str); 5] = [
    (Runner::Libtest, "hooks", "local"),
    (Runner::Libtest, "hooks", "shared"),
    (Runner::Libtest, "hooks_main", "shared"),
    (Runner::Nextest, "hooks", "shared"),
    (Runner::Nextest, "hooks_main", "shared"),
];

/// Only these words tell, under every runner, that the crash of a fixture has failed the run.
const UNEXPECTED_CRASH: &str = "crashed, which no test expected";

fn all(threads: u32, mode: &str, check: impl Fn(&Ran, &str)) {
    for (runner, target, group) in ONCE {
        println!("{runner:?}, {target}, {group}");
        let ran = Run::start(runner, target, &[group], threads, mode).finish();
        assert_eq!(
            ran.steps().iter().filter(|step| **step == "init").count(),
            1,
            "{}",
            ran.text
        );
        assert!(is_gone(server(&ran)), "{}", ran.text);
        check(&ran, group);
    }
}

fn server(ran: &Ran) -> &str {
    ran.record[0].split(' ').nth(1).unwrap()
}

fn is_gone(pid: &str) -> bool {
    !std::path::Path::new(&format!("/proc/{pid}")).exists()
}

#[test]
fn the_hooks_run_once_around_all_tests() {
    all(3, "", |ran, _| {
        assert!(ran.has_passed, "{}", ran.text);
        assert_eq!(ran.steps(), ["init", "test", "test", "end"]);
        assert!(
            ran.record
                .iter()
                .all(|line| line.split(' ').nth(1) == Some(server(ran))),
            "{:?}",
            ran.record
        );
    });
}

#[test]
fn the_end_hook_also_runs_if_a_filter_leaves_tests_out() {
    for (runner, target, group) in ONCE {
        let ran = Run::start(runner, target, &[&format!("{group}::b")], 1, "").finish();
        assert!(ran.has_passed && is_gone(server(&ran)), "{}", ran.text);
        assert_eq!(ran.steps(), ["init", "test", "end"]);
    }
}

#[test]
fn a_group_that_is_not_shared_has_its_hooks_in_each_process_of_nextest() {
    let ran = Run::start(Runner::Nextest, "hooks", &["local::a", "local::b"], 1, "").finish();
    assert_eq!(ran.steps(), ["init", "test", "end", "init", "test", "end"]);
}

#[test]
fn a_failed_init_is_reported_once_and_no_test_passes() {
    all(3, "init_fails", |ran, group| {
        let has_passed = |line: &str| {
            line.contains(&format!("{group}::")) && (line.ends_with("ok") || line.contains("PASS"))
        };
        assert!(
            !ran.has_passed && ran.steps() == ["init"] && !ran.text.lines().any(has_passed),
            "{}",
            ran.text
        );
        assert_eq!(
            ran.text.matches("\n  the migration has failed\n").count(),
            1,
            "{}",
            ran.text
        );
    });
}

#[test]
fn an_init_that_skips_fails_nothing() {
    all(3, "init_skips", |ran, _| {
        assert!(
            ran.has_passed && ran.text.contains("no database here"),
            "{}",
            ran.text
        )
    });
}

#[test]
fn a_failed_end_hook_fails_the_run() {
    all(3, "end_fails", |ran, _| {
        assert!(
            !ran.has_passed && ran.text.contains("the cleanup has failed"),
            "{}",
            ran.text
        )
    });
}

#[test]
fn a_failed_end_hook_is_reported_if_a_filter_leaves_tests_out() {
    for (runner, target, group) in ONCE {
        let ran = Run::start(runner, target, &[&format!("{group}::b")], 1, "end_fails").finish();
        assert!(ran.text.contains("the cleanup has failed"), "{}", ran.text);
        assert!(!ran.has_passed, "{}", ran.text);
    }
}

#[test]
fn a_failed_end_hook_fails_the_run_despite_retries() {
    let ran = Run::start(
        Runner::Nextest,
        "hooks",
        &["shared", "--retries=2"],
        1,
        "end_fails",
    )
    .finish();
    assert!(
        !ran.has_passed && ran.steps() == ["init", "test", "test", "end"],
        "{}",
        ran.text
    );
    assert!(
        ran.text.contains("it fails because of the shared hook"),
        "{}",
        ran.text
    );
}

#[test]
fn the_death_of_the_host_fails_the_later_tests() {
    let ran = Run::start(
        Runner::Nextest,
        "hooks",
        &["shared::a", "shared::b"],
        1,
        "host_dies",
    )
    .finish();
    assert!(
        ran.section("groups::shared::b")
            .expect(&ran.text)
            .contains("has ended or does not answer"),
        "{}",
        ran.text
    );
    assert_eq!(ran.steps(), ["init", "test"]);
}

#[test]
fn a_guard_in_the_init_hook_excuses_no_crash() {
    for (runner, target, group) in ONCE {
        let ran = Run::start(
            runner,
            target,
            &[&format!("guarded_{}", &group[..1])],
            1,
            "",
        )
        .finish();
        assert!(
            !ran.has_passed && ran.text.contains(UNEXPECTED_CRASH),
            "{}",
            ran.text
        );
    }
}

#[test]
fn the_only_user_of_a_shared_server_may_ignore_its_crash() {
    for (runner, target, _) in &ONCE[1..] {
        let ran = Run::start(*runner, target, &["crashing"], 1, "").finish();
        assert!(ran.has_passed, "{}", ran.text);
    }
}

#[test]
fn a_crash_heads_the_report_of_the_test_that_it_broke() {
    all(1, "segv", |ran, group| {
        let section = ran
            .section(&format!("groups::{group}::b"))
            .expect(&ran.text);
        let cause = section
            .split_once(&format!("test `groups::{group}::b`"))
            .expect(section)
            .0;
        assert!(
            !ran.has_passed && cause.contains(&planted("segv")),
            "{}",
            ran.text
        );
    });
}

#[test]
fn a_crash_that_no_test_notices_fails_the_run_despite_retries() {
    for (runner, target, group) in ONCE {
        let filters = [
            &format!("{group}::a"),
            &format!("{group}::b"),
            "--retries=1",
        ];
        let ran = Run::start(
            runner,
            target,
            &filters[..if runner == Runner::Nextest { 3 } else { 2 }],
            1,
            "unnoticed",
        )
        .finish();
        assert!(
            !ran.has_passed && ran.text.contains(UNEXPECTED_CRASH),
            "{}",
            ran.text
        );
    }
}

#[test]
fn a_deadlock_of_a_shared_server_is_diagnosed() {
    all(1, "deadlock", |ran, group| {
        let section = ran
            .section(&format!("groups::{group}::a"))
            .expect(&ran.text);
        assert!(
            section.contains(&planted("deadlock")) && section.contains("request: deadlock"),
            "{section}"
        );
    });
}

#[test]
fn a_nested_group_takes_the_fixture_around_it_and_ends_first() {
    for (runner, target, _) in &ONCE[1..] {
        for filter in ["outer::", "outer::inner::b"] {
            let ran = Run::start(*runner, target, &[filter], 2, "").finish();
            assert!(ran.has_passed, "{}", ran.text);
            assert_eq!(ran.steps(), ["init", "inner", "test", "inner_end", "end"]);
        }
    }
}

#[test]
fn a_nested_group_that_skips_does_not_keep_the_group_around_it_open() {
    for (runner, target, _) in &ONCE[1..] {
        let ran = Run::start(*runner, target, &["optional::"], 1, "").finish();
        assert!(
            !ran.has_passed && ran.text.contains("the cleanup has failed"),
            "{}",
            ran.text
        );
    }
}

#[test]
fn the_warnings_that_an_init_hook_allows_are_allowed_in_its_tests() {
    for (runner, target, _) in &ONCE[1..] {
        let ran = Run::start(*runner, target, &["allowing::"], 1, "").finish();
        assert!(
            ran.has_passed && ran.text.contains("1 passed"),
            "{}",
            ran.text
        );
    }
}

#[test]
fn two_runs_share_nothing() {
    for (runner, target, group) in [ONCE[1], ONCE[3]] {
        let first = Run::start(runner, target, &[group], 1, "test_hangs");
        let server_of_first = first.recorded("test")[0];
        let second = Run::start(runner, target, &[group], 1, "").finish();
        assert!(
            second.has_passed && server(&second) != server_of_first.to_string(),
            "{}",
            second.text
        );
    }
}
