//! `PEER_PLACEMENT`: a suite that knows nothing of hosts has the same verdicts on each of them.

use std::process::Command;
use std::time::Duration;

use peer::prelude::*;
use support::hosts::HostSpec;
use support::{Folder, Harness, Ran, command, run, run_within, without_harness};

/// The module of the suite in `tests/fixtures/under_main`.
const SUITE: &str = "hosts::placed_suite::";

/// The tests of the suite that fail on purpose.
const FAILING: [&str; 4] = [
    "failures::of_a_call",
    "failures::of_time",
    "output::is_reported",
    "ranks::fail",
];

/// Runs the suite on these hosts, and checks the verdict of each test. This can take minutes.
pub(super) fn suite_has_its_verdicts(placement: &HostSpec) {
    // With the usual 256 slots, the containers of all tests would start at once, and starve each
    // other's calls.
    let slots = Folder::new();
    let mut suite = Command::new(Harness::Main.executable());
    without_harness(&mut suite)
        .arg(SUITE)
        .env("PEER_JOBS", "16")
        .env("XDG_RUNTIME_DIR", slots.path(""));
    placement.place(&mut suite);
    let ran = run_within(Duration::from_secs(4 * 60), &mut suite).failed();

    let output = ran.text();
    assert_eq!(tests_with_verdict(&ran, "FAILED"), FAILING, "{output}");
    let skipped = tests_with_verdict(&ran, "ignored");
    assert_eq!(skipped, ["failures::to_run"], "{output}");
    assert_eq!(tests_with_verdict(&ran, "ok").len(), 36, "{output}");

    // The tests must also fail for the intended reasons.
    ran.says(&["a row is missing", "| line 2", "no quorum"]);
}

/// The sorted names of the tests whose verdict begins with this word.
fn tests_with_verdict<'a>(ran: &'a Ran, word: &str) -> Vec<&'a str> {
    let line_start = format!("test {SUITE}");
    let mut names: Vec<_> = ran
        .stdout
        .lines()
        .filter_map(|line| line.strip_prefix(&line_start)?.split_once(" ... "))
        .filter(|(_, verdict)| verdict.starts_with(word))
        .map(|(name, _)| name)
        .collect();
    names.sort_unstable();
    names
}

#[peer_test(weight = 4, timetrap = "5m")]
fn the_suite_has_its_verdicts_on_this_machine() {
    suite_has_its_verdicts(&HostSpec::new(""));
}

/// The number of slots that a run with this placement announces. It selects no test, so it connects
/// to no host.
fn slots(placement: &str, flags: &[&str]) -> u64 {
    // With one processor, the free memory does not decide.
    let processor = rustix::thread::sched_getcpu().to_string();
    let ran = run(command("taskset")
        .args(["--cpu-list", &processor])
        .arg(Harness::Main.executable())
        .args(["--format=json", "no_such_test"])
        .args(flags)
        .env("PEER_PLACEMENT", placement)
        .env_remove("PEER_JOBS"));

    let first_event = ran.stdout.lines().next().unwrap();
    let first_event: serde_json::Value = serde_json::from_str(first_event).unwrap();
    first_event["slots"].as_u64().unwrap()
}

#[peer_test]
fn each_host_behind_ssh_adds_slots() {
    let here = slots("", &[]);
    assert_eq!(slots("ssh:a,b,a", &[]), 2 * here);
    assert_eq!(slots(" SSH: a, Ssh:a,A,Here", &[]), 3 * here);
    assert_eq!(slots(" ", &[]), here);
    assert_eq!(slots("Off", &[]), here);
    assert_eq!(slots("docker:a,b", &[]), here);
    assert_eq!(slots("ssh:a,b", &["--jobs=3"]), 3);
}
