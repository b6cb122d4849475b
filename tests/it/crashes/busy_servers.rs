//! A shared server that is never idle does not delay each test, and its late crash is still seen.

use peer::prelude::*;
use support::{Folder, Harness, Ran, command, run, test_name};

/// Runs the subjects whose names begin with these prefixes, one after the other.
fn run_subjects(prefixes: &[&str]) -> Ran {
    let folder = Folder::new();
    let mut subjects = command(Harness::Libtest.executable());
    subjects.args(["--test-threads=1", "--show-output"]);
    for prefix in prefixes {
        subjects.arg(test_name(module_path!(), prefix));
    }
    run(subjects.env("POISON", folder.path("poison")))
}

/// It compares the CPU time of the server, which the load of the machine does not increase.
#[peer_test]
fn only_the_first_and_the_last_check_wait_long() {
    /// The whole wait lasts until the server has had this much CPU time, in ticks of 10 ms.
    const WHOLE_WAIT_TICKS: u64 = 50;

    let ran = run_subjects(&["user_"]).passed();
    let ticks: Vec<u64> = ran
        .stdout
        .lines()
        .filter_map(|line| line.strip_prefix("ticks ")?.parse().ok())
        .collect();
    assert_eq!(ticks.len(), 6, "{}", ran.text());

    let shortest_wait = ticks.windows(2).map(|pair| pair[1] - pair[0]).min();
    assert!(shortest_wait.unwrap() < WHOLE_WAIT_TICKS / 3, "{ticks:?}");
}

#[peer_test]
fn a_late_crash_after_the_last_test_fails_the_run() {
    let ran = run_subjects(&["user_1", "z_poisons"]).failed();
    ran.says(&["2 passed", &Reason::Exited(3).to_string()]);
}
