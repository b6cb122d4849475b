//! Nothing of a network survives the kill of its runner, its keeper or its switch.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use peer::prelude::*;
use support::*;

fn below(runner: u32, argument: &str) -> u32 {
    let is_it = |pid: &u32| {
        fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|it| it.contains(argument))
    };
    // A new child of the keeper has its command line for a moment.
    children(runner)
        .into_iter()
        .chain(descendants(runner))
        .find(is_it)
        .unwrap()
}

/// The processes that keep the namespaces of a network alive.
fn inside(user_namespace: &std::path::Path) -> Vec<u32> {
    let is_inside = |pid: &u32| {
        fs::read_link(format!("/proc/{pid}/ns/user")).is_ok_and(|it| it == user_namespace)
    };
    // A zombie has left its network namespace.
    processes()
        .into_iter()
        .filter(is_inside)
        .filter(|pid| fs::read_link(format!("/proc/{pid}/ns/net")).is_ok())
        .collect()
}

/// `NETWORK_KILLS=500` kills more often.
#[peer_test(timetrap = "30m")]
async fn no_process_and_no_namespace_remains() -> peer::Result {
    for round in 0..std::env::var("NETWORK_KILLS").map_or(Ok(12), |kills| kills.parse())? {
        let mut runner = Command::new(fixtures::executable("under_main"));
        let mut runner = without_harness(&mut runner)
            .args(["network::survival::runs_until_killed", "--format=json"])
            .stdout(Stdio::piped())
            .spawn()?;
        let mut lines = BufReader::new(runner.stdout.take().unwrap())
            .lines()
            .map(Result::unwrap);
        lines
            .by_ref()
            .filter(|line| line == "step")
            .nth(round % 4)
            .unwrap();
        let (keeper, switch) = (
            below(runner.id(), "--peer-keeper"),
            below(runner.id(), "--peer-switch"),
        );
        // While it is open, no other namespace gets its number.
        let path = format!("/proc/{switch}/ns/user");
        let (_open, namespace) = (fs::File::open(&path)?, fs::read_link(&path)?);
        assert!(inside(&namespace).contains(&switch));

        let victim = [runner.id(), keeper, switch][round % 3];
        signal("KILL", victim);
        let report = lines.collect::<Vec<_>>().join("\n");
        assert!(!runner.wait()?.success(), "{report}");
        if victim != runner.id() {
            says(
                report,
                &[r#""verdict":"infrastructure""#, "the switch of the network"],
            );
        }
        ended(keeper).await;
        until("the end of the namespaces", async || {
            inside(&namespace).is_empty()
        })
        .await;
    }
    Ok(())
}
