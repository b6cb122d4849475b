//! Schedules of version 6, and the seeds of versions 4 and 5. Each file in `stored/schedules` is the `schedule.txt` of a
//! bundle that a test of `draws` or `plays` left at 5c6e9f81.

use std::future::{pending, ready};
use std::path::Path;

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;

use crate::clocks::hours_since_first_call;
use crate::support::{is_mode, mark, ms, read, require_kernel, run, stored, FAILED, IDLE, LONG};

const SEEDS: [&str; 4] = ["4000000000000007", "5000000000000007", "5000000000000010", "5000004294967295"];

/// The bundle has the whole schedule, although the workload fails before the first fault.
async fn fail_at_once(nemesis: Nemesis<'_>, nodes: &Nodes) -> peer::Result {
    let result = nemesis.run(Duration::from_secs(15), ready(Err("on purpose".into()))).await;

    // The report is faster without running nodes.
    for node in nodes {
        node.kill().await?;
    }
    result
}

fn with_leader(nodes: &Nodes) -> Nemesis<'_> {
    Nemesis::new(nodes).recovery(LONG).role("leader", || ready(nodes.first()))
}

mod draws {
    use super::*;

    #[peer_test(nodes = 3, program = IDLE)]
    #[ignore = "other tests run it"]
    async fn defaults(nodes: Nodes) -> peer::Result {
        fail_at_once(with_leader(&nodes), &nodes).await
    }

    #[peer_test(nodes = 3, program = IDLE, network, disks, clocks)]
    #[ignore = "other tests run it"]
    async fn all_defaults(nodes: Nodes) -> peer::Result {
        fail_at_once(with_leader(&nodes), &nodes).await
    }

    #[peer_test(nodes = 3, program = IDLE, disks, clocks)]
    #[ignore = "other tests run it"]
    async fn listed(nodes: Nodes) -> peer::Result {
        let faults = [
            Fault::defaults().lasting(ms(500)..ms(1_000)),
            Fault::skip_clock(ms(30_000)).of("leader"),
            Fault::power_off().when_syncing("wal/*"),
            Fault::kill().when_synced("snapshot"),
        ];
        fail_at_once(with_leader(&nodes).faults(faults), &nodes).await
    }
}

/// With `MODE=open`, these tests only write the schedule that they are given.
mod plays {
    use super::*;

    #[remote]
    fn write_and_sync() -> peer::Result {
        std::fs::write("1.wal", "entry")?;
        std::fs::File::open("1.wal")?.sync_all()?;
        Ok(())
    }

    #[remote]
    fn has_entry() -> bool {
        std::fs::read("1.wal").is_ok_and(|bytes| bytes == b"entry")
    }

    #[peer_test(nodes = 1, program = IDLE)]
    #[ignore = "other tests run it"]
    async fn repeats(nodes: Nodes) -> peer::Result {
        let inject = async |_| {
            mark("injected");
            Ok(())
        };
        let nemesis = Nemesis::new(&nodes).faults([Fault::custom("mark", inject, async |_| Ok(()))]);
        if is_mode("open") {
            return fail_at_once(nemesis, &nodes).await;
        }

        nemesis.run(Duration::ZERO, pending()).await
    }

    #[peer_test(nodes = 2, clocks)]
    #[ignore = "other tests run it"]
    async fn skips(nodes: Nodes) -> peer::Result {
        if is_mode("open") {
            return fail_at_once(with_leader(&nodes), &nodes).await;
        }

        nodes.call_all_within(LONG, hours_since_first_call, ()).await?;
        with_leader(&nodes).run(Duration::ZERO, pending()).await?;

        let hours = nodes.call_all_within(LONG, hours_since_first_call, ()).await?;
        mark(&format!("{hours:?}"));
        Ok(())
    }

    #[peer_test(nodes = 2, disks)]
    #[ignore = "other tests run it"]
    async fn held_sync(nodes: Nodes) -> peer::Result {
        if is_mode("open") {
            return fail_at_once(with_leader(&nodes), &nodes).await;
        }

        let first_pid = nodes[0].os_pid();
        let workload = async {
            // The schedule arms its trigger before it restarts the first node.
            eventually(LONG, async || nodes[0].os_pid().is_some_and(|pid| Some(pid) != first_pid)).await?;

            let error = nodes[1].call(write_and_sync, ()).timeout(LONG).await.unwrap_err();
            assert!(error.down_reason().is_some(), "{error}");
            Ok(())
        };
        with_leader(&nodes).run(Duration::ZERO, workload).await?;

        assert!(!nodes[1].call(has_entry, ()).timeout(LONG).await?);
        mark("lost");
        Ok(())
    }
}

fn lines(file: &Path) -> Vec<String> {
    read(file).lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

/// Checks that `test` fails with these variables, and that its bundle has the schedule in `file`.
fn assert_writes(test: &str, variables: &[(&str, &str)], file: &Path) {
    let run = run(test, variables, FAILED);
    let written = run.bundle(test).join("schedule.txt");
    assert_eq!(lines(&written), lines(file), "{file:?}");
}

fn seeds_keep_their_schedules(name: &str) {
    let test = format!("nemesis::draws::{name}");
    for seed in SEEDS {
        let file = stored(&format!("schedules/{name}_{seed}.txt"));
        assert_writes(&test, &[("PEER_SEED", seed)], &file);
        assert_writes(&test, &[("PEER_NEMESIS", file.to_str().unwrap())], &file);
    }
}

/// Replays the stored schedule of a test of `plays`, and returns its marks.
fn replay(name: &str) -> Vec<String> {
    let test = format!("nemesis::plays::{name}");
    let file = stored(&format!("schedules/{name}.txt"));
    assert_eq!(lines(&file)[0], "peer schedule 6");

    let schedule = ("PEER_NEMESIS", file.to_str().unwrap());
    assert_writes(&test, &[schedule, ("MODE", "open")], &file);
    run(&test, &[schedule], 0).marks()
}

#[peer_test]
fn seeds_keep_their_default_faults() {
    seeds_keep_their_schedules("defaults");
}

#[peer_test]
fn a_replay_repeats_its_schedule() {
    assert_eq!(replay("repeats"), ["injected"; 3]);
}

#[peer_group]
mod kernel {
    use super::*;

    #[init_per_group]
    async fn require() -> peer::Result {
        require_kernel().await
    }

    #[peer_test]
    fn seeds_keep_their_default_faults_of_networks_and_disks() {
        seeds_keep_their_schedules("all_defaults");
    }

    #[peer_test]
    fn seeds_keep_their_skips_and_triggers() {
        seeds_keep_their_schedules("listed");
    }

    #[peer_test]
    fn a_replay_skips_twice_on_the_same_node() {
        assert_eq!(replay("skips"), ["[3, 0]"]);
    }

    #[peer_test]
    fn a_replay_cuts_the_power_before_a_sync() {
        assert_eq!(replay("held_sync"), ["lost"]);
    }
}
