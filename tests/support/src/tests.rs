//! Checks what all other tests rely on: the functions that run commands, and their harness.

use std::fs::{self, File};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::runs::MAIN_SUITE;
use crate::{DEADLINE, Folder, command, ended, fixtures, run, run_within, says};

fn shell(script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", script]);
    shell
}

#[test]
fn a_command_has_the_streams_that_output_gives_it() {
    let script = "readlink /proc/self/fd/0; head -c 100000 /dev/zero >&2; exit 3";
    let ran = run(&mut shell(script));
    assert_eq!(ran.code, Some(3));
    assert_eq!(ran.stdout, "/dev/null\n");
    assert_eq!(ran.stderr.len(), 100_000);
}

#[test]
fn a_command_keeps_the_streams_that_its_caller_has_set() {
    let folder = Folder::new();
    fs::write(folder.path("input"), "a row").unwrap();
    let ran = run(shell("cat; echo lost >&2")
        .stdin(File::open(folder.path("input")).unwrap())
        .stderr(Stdio::null()));
    assert_eq!(ran.stdout, "a row");
    assert_eq!(ran.stderr, "");

    let ran = run(shell("cat; echo lost; echo kept >&2")
        .stdin(Stdio::piped())
        .stdout(Stdio::null()));
    assert_eq!(ran.stdout, "");
    assert_eq!(ran.stderr, "kept\n");
}

#[test]
fn a_command_stays_in_the_process_group_of_the_test() {
    let ran = run(&mut shell("cut -d' ' -f5 /proc/self/stat")).passed();
    let own_group = rustix::process::getpgrp().as_raw_nonzero();
    assert_eq!(ran.stdout.trim(), own_group.to_string());
}

#[tokio::test]
async fn a_command_that_hangs_is_killed_with_its_descendants() {
    // The second script closes its output, so only the wait for its exit can time out.
    for script in [
        "sleep 1000 & echo pids $$ $! >&2; wait",
        "sleep 1000 >&- 2>&- & echo pids $$ $!; exec >&- 2>&-; wait",
    ] {
        for pid in pids_in_timeout_of(script) {
            ended(pid).await;
        }
    }
}

/// Lets a script time out, and returns the process ids that it has printed.
fn pids_in_timeout_of(script: &str) -> Vec<u32> {
    let mut limit = Duration::from_millis(100);
    loop {
        let outcome = catch_unwind(AssertUnwindSafe(|| run_within(limit, &mut shell(script))));
        let message = outcome.unwrap_err().downcast::<String>().unwrap();
        says(
            &message,
            &[script, &format!("did not finish within {limit:?}")],
        );
        if let Some(pids) = message.lines().find_map(|line| line.strip_prefix("pids ")) {
            return pids.split(' ').map(|pid| pid.parse().unwrap()).collect();
        }

        // On a busy machine, the limit may expire before the shell has printed.
        limit *= 2;
        assert!(limit < DEADLINE, "the output is missing in: {message}");
    }
}

#[test]
#[should_panic(expected = "the run selected no test")]
fn a_run_whose_filter_matches_no_test_has_not_passed() {
    run(command(std::env::current_exe().unwrap()).args(["--exact", "no_such_test"])).passed();
}

/// All of `tests/it` runs under `peer::main!()`. If that harness overlooked failures, it would
/// overlook those of its own tests, too. So this test runs under libtest.
#[test]
fn peer_main_fails_a_run_with_a_failing_test() {
    fixtures::build();

    for failing in [
        "cases::fails_synchronously",
        "cases::fails_by_assertion",
        "cases::fails_at_question_mark",
    ] {
        let arguments = ["--exact", "cases::passes", failing];
        run(&mut fixtures::suite(MAIN_SUITE, &arguments))
            .failed()
            .says(&[
                &format!("test {failing} ... FAILED"),
                "test result: FAILED. 1 passed; 1 failed",
            ]);
    }
}
