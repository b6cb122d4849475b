//! No selection of tests hides the failure of a shared fixture.

use peer::Reason;

use crate::run::Runner::{Libtest, Nextest};
use crate::run::{Ran, Run, Runner};

/// Each selection with the number of tests that each fixture serves, if they run one after the
/// other.
const SELECTIONS: [(Runner, &str, &[usize]); 15] = [
    (Libtest, "", &[3]),
    (Libtest, "get", &[2]),
    (Libtest, "--ignored", &[1]),
    (Libtest, "--include-ignored --skip put", &[3]),
    (Nextest, "", &[3]),
    (Nextest, "get", &[2]),
    (Nextest, "--run-ignored only", &[1]),
    (Nextest, "-- --include-ignored", &[4]),
    (Nextest, "get --stress-count 2", &[2, 2]),
    (Nextest, "get --retries 1", &[2]),
    (Nextest, "--config-file DEFAULT_FILTER", &[1, 1]),
    (Nextest, "-E test(get)", &[1, 1]),
    (Nextest, "--partition count:1/2", &[1, 1]),
    (Nextest, "--partition count:2/2", &[1]),
    (Nextest, "--partition count:2/2 --retries 1", &[1]),
];

fn run(runner: Runner, selection: &str, threads: u32, mode: &str) -> Ran {
    let config = peer::priv_dir().unwrap().join("nextest.toml");
    std::fs::write(&config, "[profile.default]\ndefault-filter = 'test(get)'\n").unwrap();
    let words = selection.split_whitespace().map(|it| {
        if it == "DEFAULT_FILTER" {
            config.to_str().unwrap()
        } else {
            it
        }
    });
    println!("{runner:?} {selection}");
    Run::start(
        runner,
        "selected",
        &words.collect::<Vec<_>>(),
        threads,
        mode,
    )
    .finish()
}

#[test]
fn a_healthy_fixture_opens_once_wherever_the_selection_is_known() {
    for (runner, selection, fixtures) in SELECTIONS {
        let ran = run(runner, selection, 1, "");
        let steps = fixtures
            .iter()
            .flat_map(|tests| [&["init"][..], &["test"].repeat(*tests), &["drop"]].concat());
        assert!(
            ran.has_passed && steps.eq(ran.steps()),
            "{:?}\n{}",
            ran.steps(),
            ran.text
        );
    }
}

fn fails_each_run(mode: &str, evidence: &str) {
    for (runner, selection, fixtures) in SELECTIONS {
        let ran = run(runner, selection, 2, mode);
        let tests = ran
            .steps()
            .into_iter()
            .filter(|step| *step == "test")
            .count();
        assert!(
            !ran.has_passed && ran.text.contains(evidence) && tests >= fixtures.iter().sum(),
            "{}",
            ran.text
        );
    }
}

#[test]
fn a_crash_after_the_last_reply_fails_each_run() {
    fails_each_run("serving", &Reason::Killed(6).to_string());
    let ran = run(Libtest, "put", 1, "serving");
    assert!(ran.text.contains("0 passed; 1 failed"), "{}", ran.text);
}

#[test]
fn a_crash_in_the_stop_fails_each_run() {
    fails_each_run("stop", &Reason::Killed(11).to_string());
}

#[test]
fn a_failed_end_hook_fails_each_run() {
    fails_each_run("end", "the cleanup has failed");
}

#[test]
fn a_filtered_group_closes_before_the_next_one_opens() {
    let ran = Run::start(Libtest, "hooks", &["local::b", "shared::b"], 1, "").finish();
    assert_eq!(ran.steps(), ["init", "test", "end"].repeat(2));
}
