//! Torn power losses, lanes, rings, damaged files and custom faults. The files in `stored/schedules` are the `schedule.txt` of
//! the bundles that these tests left at 8d803701.

use std::future::{pending, ready};
use std::path::Path;

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;

use crate::stored;
use crate::support::{bundle_of, read, require_networks_and_disks, run, Run, FAILED, LONG};

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

mod input {
    use super::*;

    const FILE: &str = "Wal #1/a.log";

    fn write_files(nodes: &Nodes) -> peer::Result {
        for node in nodes {
            std::fs::create_dir(node.priv_dir()?.join("Wal #1"))?;
            std::fs::write(node.priv_dir()?.join(FILE), [0; 5000])?;
            std::fs::write(node.priv_dir()?.join("snapshot"), [0; 5000])?;
        }
        Ok(())
    }

    async fn play(nemesis: Nemesis<'_>) -> peer::Result {
        nemesis.lasting(ms(5)..ms(10)).gaps(ms(0)..ms(5)).recovery(LONG).run(ms(20), pending()).await
    }

    fn leave() -> Fault {
        let begin = async |node: Peer| Ok(node.stop().await?);
        let end = async |node: Peer| {
            println!("the member has left: {:?}", node.state());
            Ok(())
        };
        Fault::custom("leave the cluster", begin, end).stops_node()
    }

    /// The bundle has the whole schedule, although the workload fails before the first fault.
    #[peer_test(nodes = 3)]
    #[ignore = "other tests run it"]
    async fn lanes_with_default_times(nodes: Nodes) -> peer::Result {
        let nemesis = Nemesis::new(&nodes).seed(7).faults([Fault::kill()]).beside(vec![Fault::pause(), leave()]);
        nemesis.run(Duration::from_secs(30), ready(Err("on purpose".into()))).await
    }

    #[peer_test(nodes = 3, disks)]
    #[ignore = "other tests run it"]
    async fn torn(nodes: Nodes) -> peer::Result {
        write_files(&nodes)?;
        play(Nemesis::new(&nodes).faults([Fault::power_off().torn().of_any(2), Fault::pause()])).await?;
        Err("all faults have run".into())
    }

    #[peer_test(nodes = 4, network)]
    #[ignore = "other tests run it"]
    async fn lanes(nodes: Nodes) -> peer::Result {
        let nemesis = Nemesis::new(&nodes).role("leader", || ready(nodes.first()));
        play(nemesis.faults([Fault::ring(), Fault::isolate()]).beside([Fault::kill().of("leader")])).await?;
        Err("all faults have run".into())
    }

    #[peer_test(nodes = 2, own_dirs)]
    #[ignore = "other tests run it"]
    async fn damage(nodes: Nodes) -> peer::Result {
        write_files(&nodes)?;
        let faults = [Fault::flip_bit("Wal #1/*.log").of_all(), Fault::truncate(String::from("**/snap*")), leave()];
        play(Nemesis::new(&nodes).faults(faults)).await?;
        for node in &nodes {
            let flipped: Vec<_> =
                (0..).zip(std::fs::read(node.priv_dir()?.join(FILE))?).filter(|it| it.1 != 0).collect();
            println!("flipped {flipped:?}, kept {}", node.priv_dir()?.join("snapshot").metadata()?.len());
        }
        Err("all faults have run".into())
    }
}

fn lines(file: &Path) -> Vec<String> {
    read(file).lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

#[track_caller]
fn has_schedule(bundle: &Path, name: &str, version: u8) {
    let expected = lines(&stored("schedules").join(name));
    assert_eq!(expected[0], format!("peer schedule {version}"));
    assert_eq!(lines(&bundle.join("schedule.txt")), expected, "{name}");
}

/// Checks that the seed 7 gives the stored schedule of `test`. Then replays that schedule with another seed, and checks
/// that the timeline has a band for at least so many `faults`.
#[track_caller]
fn is_drawn_and_replayed(test: &str, version: u8, faults: usize) -> Run {
    let (name, test) = (format!("{test}_seed_7.txt"), format!("nemesis::input::{test}"));
    has_schedule(&bundle_of(&test, &[("PEER_SEED", "7")]), &name, version);
    let file = stored("schedules").join(&name);
    let variables = [("PEER_NEMESIS", file.to_str().unwrap()), ("PEER_SEED", "8")];
    let replay = run(&format!("--ignored --exact {test}"), &variables, FAILED);
    let bundle = replay.says("all faults have run").bundle();
    has_schedule(&bundle, &name, version);
    let timeline = read(bundle.join("timeline.jsonl"));
    assert!(timeline.matches(r#""band""#).count() >= faults, "{timeline}");
    replay
}

#[peer_test]
fn a_seed_keeps_its_lanes() {
    let bundle = bundle_of("nemesis::input::lanes_with_default_times", &[]);
    has_schedule(&bundle, "lanes_with_default_times_seed_7.txt", 3);
}

/// The seeds in the schedule choose the places of the damage.
#[peer_test]
fn a_schedule_keeps_its_damage_and_its_custom_fault() {
    let replay = is_drawn_and_replayed("damage", 3, 3);
    replay.says("the member has left: Down(Stopped)");
    replay.says("flipped [(4397, 64)], kept 5000\nflipped [(2310, 8)], kept 3729\n");
}

#[peer_group]
mod kernel {
    use super::*;

    #[init_per_group]
    async fn require() -> peer::Result {
        require_networks_and_disks().await
    }

    #[peer_test]
    fn a_schedule_keeps_its_torn_power_loss() {
        is_drawn_and_replayed("torn", 2, 2);
    }

    #[peer_test]
    fn a_schedule_keeps_its_ring_and_its_lanes() {
        is_drawn_and_replayed("lanes", 3, 3);
    }
}

/// The schedule is written as the book allows it for a person.
#[peer_test(nodes = 1)]
async fn a_typed_schedule_overlaps_its_faults(nodes: Nodes) -> peer::Result {
    let begin = async |node: Peer| if node.state() == PeerState::Running { Err("no overlap".into()) } else { Ok(()) };
    let schedule =
        "peer schedule 3\nstart kill 0 for 20 ms\n  custom \"a \"\"b\"\" #c\" all for 1ms # why\nwait 20ms\nend";
    let (fault, before) = (Fault::custom("a \"b\" #c", begin, async |_| Ok(())), nodes[0].os_pid());
    Nemesis::new(&nodes).faults([fault]).schedule(schedule).run(Duration::ZERO, pending()).await?;
    assert!(nodes[0].state() == PeerState::Running && nodes[0].os_pid() != before);
    Ok(())
}
