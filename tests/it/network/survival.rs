//! Nothing of a network survives the kill of its runner, its keeper or its switch.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use peer::prelude::*;
use support::{
    Harness, children, descendants, ended, processes, says, signal, test_name, until,
    without_harness,
};

/// The process below `runner` that has this argument.
fn find_descendant(runner: u32, argument: &str) -> u32 {
    let has_argument = |pid: &u32| {
        let command_line = fs::read_to_string(format!("/proc/{pid}/cmdline"));
        command_line.is_ok_and(|line| line.contains(argument))
    };
    // Children come first, because a new child of the keeper has its command line for a moment.
    children(runner)
        .into_iter()
        .chain(descendants(runner))
        .find(has_argument)
        .unwrap()
}

/// The processes that keep the namespaces of a network alive.
fn processes_in(user_namespace: &Path) -> Vec<u32> {
    let namespace = |pid: u32, kind| fs::read_link(format!("/proc/{pid}/ns/{kind}"));
    processes()
        .into_iter()
        .filter(|pid| namespace(*pid, "user").is_ok_and(|own| own == user_namespace))
        // A zombie has left its network namespace.
        .filter(|pid| namespace(*pid, "net").is_ok())
        .collect()
}

/// Starts the subject, kills one of its processes, and checks that nothing remains. `round`
/// selects the victim and the moment.
async fn kill_and_check(round: usize) -> peer::Result {
    let subject = test_name(module_path!(), "runs_until_killed");
    let mut command = Command::new(Harness::Main.executable());
    let mut runner = without_harness(&mut command)
        .args(["--exact", &subject, "--format=json"])
        .stdout(Stdio::piped())
        .spawn()?;

    let mut lines = BufReader::new(runner.stdout.take().unwrap()).lines();
    let mut steps_left = 1 + round % 4;
    while steps_left > 0 {
        let line = lines.next().expect("the subject should print its steps")?;
        if line == "step" {
            steps_left -= 1;
        }
    }

    let keeper = find_descendant(runner.id(), "--peer-keeper");
    let switch = find_descendant(runner.id(), "--peer-switch");
    let namespace_link = format!("/proc/{switch}/ns/user");
    // While the namespace is open, no other one gets its number.
    let _open_namespace = File::open(&namespace_link)?;
    let namespace = fs::read_link(&namespace_link)?;
    assert!(processes_in(&namespace).contains(&switch));

    let victim = [runner.id(), keeper, switch][round % 3];
    signal("KILL", victim);
    let report = lines.collect::<Result<Vec<_>, _>>()?.join("\n");
    let status = runner.wait()?;
    assert!(!status.success(), "{report}");
    if victim != runner.id() {
        says(
            report,
            &[r#""verdict":"infrastructure""#, "the switch of the network"],
        );
    }

    ended(keeper).await;
    let is_empty = async || processes_in(&namespace).is_empty();
    until("the end of the namespaces", is_empty).await;
    Ok(())
}

/// `NETWORK_KILLS=500` kills more often.
#[peer_test(timetrap = "30m")]
async fn no_process_and_no_namespace_remains() -> peer::Result {
    let kills = std::env::var("NETWORK_KILLS").map_or(Ok(12), |kills| kills.parse())?;
    for round in 0..kills {
        kill_and_check(round).await?;
    }
    Ok(())
}
