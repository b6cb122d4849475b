//! Triggers, recorded roles, slow nodes, clock faults, and the seeds of versions 2 and 3. The files in `stored/schedules` are
//! from the bundles that these tests left at c6cca3dc: `played.txt` for those of `plays`, and else `schedule.txt`.

use std::future::{ready, Future};
use std::path::Path;

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;

use crate::clocks::{days_ahead, gains_time};
use crate::support::{is_mode, json_lines, mark, ms, read, require_kernel, run, stored, FAILED, IDLE, LONG};

const SEEDS: [&str; 3] = ["2000000000000007", "3000000000000007", "3000004294967295"];

/// The bundle has the whole schedule, although the workload fails before the first fault.
async fn fail_at_once(nemesis: Nemesis<'_>, nodes: &Nodes) -> peer::Result {
    let result = nemesis.run(Duration::from_secs(15), ready(Err("on purpose".into()))).await;
    // The report is faster without running nodes.
    for node in nodes {
        node.kill().await?;
    }
    result
}

fn with_roles(nodes: &Nodes) -> Nemesis<'_> {
    let leader = usize::from(is_mode("another leader"));
    let nemesis = Nemesis::new(nodes).recovery(LONG);
    nemesis.role("leader", move || ready(nodes.get(leader))).role("spare", || ready(nodes.last()))
}

mod draws {
    use super::*;

    #[peer_test(nodes = 3, program = IDLE)]
    #[ignore = "other tests run it"]
    async fn defaults(nodes: Nodes) -> peer::Result {
        fail_at_once(with_roles(&nodes), &nodes).await
    }

    #[peer_test(nodes = 3, program = IDLE, network, disks, clocks)]
    #[ignore = "other tests run it"]
    async fn all_defaults(nodes: Nodes) -> peer::Result {
        fail_at_once(with_roles(&nodes), &nodes).await
    }

    #[peer_test(nodes = 3, program = IDLE, disks)]
    #[ignore = "other tests run it"]
    async fn triggers(nodes: Nodes) -> peer::Result {
        let faults = [
            Fault::slow(0.1_f64),
            Fault::kill().of("leader"),
            Fault::pause().when("Won \"election\" #2"),
            Fault::power_off().of_all().when_synced(String::from("wal/*")).after(ms(1)..ms(5)),
        ];
        fail_at_once(with_roles(&nodes).faults(faults).lasting(ms(3_000)..ms(6_000)).progress(5_usize), &nodes).await
    }

    #[peer_test(nodes = 3, program = IDLE, clocks)]
    #[ignore = "other tests run it"]
    async fn clocks(nodes: Nodes) -> peer::Result {
        let nemesis = with_roles(&nodes)
            .faults([Fault::advance_clock(ms(30_000)).of("leader"), Fault::set_back_clock(ms(1_500)).of_any(2)])
            .beside([Fault::drift_clock(1.05_f64).of_all(), Fault::strobe_clock(ms(2_000), ms(10))]);
        fail_at_once(nemesis.lasting(ms(1_000)..ms(5_000)).gaps(ms(100)..ms(900)), &nodes).await
    }
}

/// These schedules outlast the tests. So each run ends only when its workload has seen the faults.
mod plays {
    use super::*;

    async fn play(nodes: &Nodes, schedule: &str, workload: impl Future<Output = peer::Result>) -> peer::Result {
        if is_mode("open") {
            return fail_at_once(with_roles(nodes), nodes).await;
        }
        if !is_mode("record") {
            return with_roles(nodes).run(Duration::ZERO, workload).await;
        }
        with_roles(nodes).schedule(schedule).run(Duration::ZERO, workload).await?;
        for node in nodes {
            node.kill().await?;
        }
        Err("on purpose".into())
    }

    #[remote]
    fn win() {
        println!("term 2: Won election");
    }

    #[remote]
    fn sync() -> peer::Result {
        Ok(std::fs::File::create("1.wal")?.sync_all()?)
    }

    #[peer_test(nodes = 4, disks)]
    #[ignore = "other tests run it"]
    async fn events(nodes: Nodes) -> peer::Result {
        let schedule = r#"peer schedule 4
            kill it for 1ms when "Won election" after 2ms
            kill it for 1ms when synced "*.wal"
            slow 50% 1 for 5ms
            kill 0 for 1ms
            wait 1h
            end"#;
        let before: Vec<_> = nodes.iter().map(Peer::os_pid).collect();
        let is_new = |rank: usize| nodes[rank].os_pid().is_some_and(|pid| Some(pid) != before[rank]);
        let workload = async {
            eventually(LONG, async || is_new(0) || is_new(1)).await?;
            assert!(!is_new(2) && !is_new(3));
            nodes[2].cast(win, ());
            nodes[3].cast(sync, ());
            eventually(LONG, async || is_new(2) && is_new(3)).await?;
            mark(&format!("killed {:?}", Vec::from_iter((0..4).filter(|rank| is_new(*rank)))));
            Ok(())
        };
        play(&nodes, schedule, workload).await
    }

    #[peer_test(nodes = 4, clocks)]
    #[ignore = "other tests run it"]
    async fn clocks(nodes: Nodes) -> peer::Result {
        let schedule = "peer schedule 5
            start advance_clock 24h leader for 1h
            start set_back_clock 48h 1 for 1h
            start strobe_clock 72h every 1h 2 for 1h
            drift_clock 500 3 for 1h
            end";
        let workload = async {
            for (node, days) in nodes.iter().zip([1, -2, 3]) {
                eventually(LONG, async || days_ahead(node).await == days).await?;
            }
            gains_time(&nodes[3]).await
        };
        play(&nodes, schedule, workload).await?;
        for node in &nodes {
            assert_eq!(days_ahead(node).await, 0);
        }
        mark("healed");
        Ok(())
    }
}

fn lines(file: &Path) -> Vec<String> {
    read(file).lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

/// Checks that `test` reads the schedule in `file`, and writes all of it again.
fn opens_whole(test: &str, file: &Path) {
    let run = run(test, &[("PEER_NEMESIS", file.to_str().unwrap()), ("MODE", "open")], FAILED);
    assert_eq!(lines(&run.bundle(test).join("schedule.txt")), lines(file), "{file:?}");
}

fn seeds_keep_their_schedules(name: &str) {
    let (test, file) = (format!("nemesis::draws::{name}"), |seed| stored(&format!("schedules/{name}_{seed}.txt")));
    for seed in SEEDS {
        let bundle = run(&test, &[("PEER_SEED", seed)], FAILED).bundle(&test);
        assert_eq!(lines(&bundle.join("schedule.txt")), lines(&file(seed)), "{name} {seed}");
    }
    opens_whole(&test, &file(SEEDS[0]));
}

/// Replays the stored schedule of a test of `plays`, and returns its marks.
fn replay(name: &str, version: u8, mode: &str) -> Vec<String> {
    let (test, file) = (format!("nemesis::plays::{name}"), stored(&format!("schedules/{name}_played.txt")));
    assert_eq!(lines(&file)[0], format!("peer schedule {version}"));
    opens_whole(&test, &file);
    run(&test, &[("PEER_NEMESIS", file.to_str().unwrap()), ("MODE", mode)], 0).marks()
}

#[peer_test]
fn seeds_keep_their_default_faults() {
    seeds_keep_their_schedules("defaults");
}

/// The first round runs, however short the campaign is.
#[peer_test]
fn a_campaign_has_json_events() {
    let variables = [("PEER_CAMPAIGN", "1ms"), ("PEER_SHRINK", "off"), ("PEER_SEED", "7")];
    let run = run("nemesis::draws::defaults --format json --logfile events", &variables, FAILED);
    let events = json_lines(run.directory.join("events"));
    let find = |kind: &str, event: &str| {
        events.iter().find(|it| it["type"] == kind && it["event"] == event).unwrap_or_else(|| panic!("{events:#?}"))
    };
    let (finding, campaign) = (find("test", "failed"), find("campaign", "over"));
    assert!(finding["round"].is_u64() && finding["rounds"] == 0, "{finding}");
    assert!(campaign["name"] == "nemesis::draws::defaults" && campaign["seed"] == 7, "{campaign}");
    assert!(campaign["findings"][0].is_object() && campaign["findings"][0]["shrunk"].is_null(), "{campaign}");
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
    fn seeds_keep_their_triggers() {
        seeds_keep_their_schedules("triggers");
    }

    #[peer_test]
    fn seeds_keep_their_clock_faults() {
        seeds_keep_their_schedules("clocks");
    }

    #[peer_test]
    fn a_bundle_has_the_played_faults() {
        let run = run("nemesis::plays::events", &[("MODE", "record")], FAILED);
        assert_eq!(run.marks(), ["killed [0, 2, 3]"]);
        let played = lines(&run.bundle("nemesis::plays::events").join("played.txt"));
        assert!(played.iter().any(|line| line.starts_with("kill 0 for 1ms where leader is 0")), "{played:#?}");
    }

    #[peer_test]
    fn a_replay_follows_roles_and_events() {
        assert_eq!(replay("events", 4, "another leader"), ["killed [1, 2, 3]"]);
    }

    #[peer_test]
    fn a_replay_moves_clocks() {
        assert_eq!(replay("clocks", 5, ""), ["healed"]);
    }
}
