//! Checks `support::run`, with which the other tests run their commands.

use std::fs::{self, File};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, Stdio};
use std::time::Duration;

use support::{DEADLINE, Folder, command, ended, run, run_within, says};

fn shell(script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", script]);
    shell
}

#[test]
fn a_command_has_the_streams_that_output_gives_it() {
    let script = "readlink /proc/self/fd/0; head -c 100000 /dev/zero >&2; exit 3";
    let ran = run(&mut shell(script));
    assert_eq!(
        (ran.code, &*ran.stdout, ran.stderr.len()),
        (Some(3), "/dev/null\n", 100_000)
    );

    let folder = Folder::new();
    fs::write(folder.path("input"), "a row").unwrap();
    let ran = run(shell("cat; echo lost >&2")
        .stdin(File::open(folder.path("input")).unwrap())
        .stderr(Stdio::null()));
    assert_eq!((&*ran.stdout, &*ran.stderr), ("a row", ""));
    let ran = run(shell("cat; echo lost; echo kept >&2")
        .stdin(Stdio::piped())
        .stdout(Stdio::null()));
    assert_eq!((&*ran.stdout, &*ran.stderr), ("", "kept\n"));
}

#[test]
fn a_command_stays_in_the_process_group_of_the_test() {
    let ran = run(&mut shell("cut -d' ' -f5 /proc/self/stat")).passed();
    assert_eq!(
        ran.stdout.trim(),
        rustix::process::getpgrp().as_raw_nonzero().to_string()
    );
}

#[tokio::test]
async fn a_command_that_hangs_is_killed_with_its_descendants() {
    // The second script closes its output, so only the wait for its exit can time out.
    for script in [
        "sleep 1000 & echo pids $$ $! >&2; wait",
        "sleep 1000 >&- 2>&- & echo pids $$ $!; exec >&- 2>&-; wait",
    ] {
        let mut limit = Duration::from_millis(100);
        let pids = loop {
            let panic = catch_unwind(AssertUnwindSafe(|| run_within(limit, &mut shell(script))))
                .unwrap_err();
            let message = panic.downcast::<String>().unwrap();
            says(
                &message,
                &[script, &format!("did not finish within {limit:?}")],
            );
            if let Some(pids) = message.lines().find_map(|line| line.strip_prefix("pids ")) {
                break pids.to_owned();
            }
            // On a busy machine, the limit may expire before the shell has printed.
            limit *= 2;
            assert!(limit < DEADLINE, "the output is missing in: {message}");
        };
        for pid in pids.split(' ') {
            ended(pid.parse().unwrap()).await;
        }
    }
}

#[test]
#[should_panic(expected = "the run selected no test")]
fn a_run_whose_filter_matches_no_test_has_not_passed() {
    run(command(std::env::current_exe().unwrap()).args(["--exact", "no_such_test"])).passed();
}
