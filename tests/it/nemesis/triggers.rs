//! Faults that wait for a line of a node. `tests/disks/nemesis.rs` has those that wait for a sync.

use std::future::{pending, ready};

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use peer_runtime::verdicts::pending_warning::WarningMessage;
use support::campaigns::summary;
use support::dumps::{bundles, dumping, text};
use support::outcomes::faults_in;
use support::{Folder, run, says, under_main, until};

use super::reports::ALWAYS_FAILED;
use support::schedules::{idle, playing, server};

/// Three nodes that print their input.
async fn echoes() -> peer::Result<Vec<Peer>> {
    let echo = || ct_peer!({ program: "cat", input: Input::Fed });
    Ok(vec![echo().await?, echo().await?, echo().await?])
}

fn is_down(node: &Peer) -> bool {
    matches!(node.state(), PeerState::Down(_))
}

/// Makes a node print the line, until `victim` is down. The trigger may not be armed at first.
async fn provoke(node: &Peer, line: &str, victim: &Peer) {
    until("the fault", async || {
        (node.input(format!("{line}\n")), is_down(victim)).1
    })
    .await;
}

#[peer_test(weight = 3, strict)]
async fn a_trigger_hits_the_node_that_has_printed_its_text() -> peer::Result {
    let nodes = echoes().await?;
    nodes[0].input("Won election before the run\n")?;
    nodes[0].wait_for_line("Won").await?;
    let hour = Duration::from_secs(3600);
    let workload = async {
        nodes[2].input("won election\n")?;
        provoke(
            &nodes[1],
            "n1 \x1b[1mWon\x1b[0m election in term 7",
            &nodes[1],
        )
        .await;
        assert!(!is_down(&nodes[0]) && !is_down(&nodes[2]));
        Ok(())
    };
    Nemesis::new(&nodes)
        .faults([Fault::kill().when("Won election")])
        .lasting(hour..hour)
        .run(hour, workload)
        .await?;
    assert!(!is_down(&nodes[1]));
    Ok(())
}

#[peer_test(weight = 3, strict)]
async fn a_trigger_can_aim_elsewhere_and_fire_during_another_fault() -> peer::Result {
    let nodes = echoes().await?;
    let workload = async {
        provoke(&nodes[0], "Voting", &nodes[2]).await;
        assert!(!is_down(&nodes[0]) && !is_down(&nodes[1]));
        Ok(())
    };
    let lines = "start custom long 0 for 1h\nkill leader for 1h when Voting after 1ms";
    playing(&nodes, lines)
        .faults([idle("long")])
        .role("leader", || ready(nodes.last()))
        .run(Duration::ZERO, workload)
        .await
}

#[peer_test]
async fn a_triggered_fault_is_recorded_replayed_and_shrunk() {
    let folder = Folder::new();
    let ran =
        run(dumping(under_main!("fragile_after_a_restart"), &folder).env("PEER_SHRINK", "10m"))
            .failed();
    ran.says(&["kill (after it printed \"boot 2\")", ALWAYS_FAILED]);
    let [(bundle, _)] = bundles(&folder);
    assert_eq!(
        ["played.txt", "schedule.txt"].map(|file| faults_in(bundle.join(file)).len()),
        [4, 5]
    );
    assert!(!text(bundle.join("played.txt")).contains("never"));
    let shrunk = "peer schedule 6\nrepeat 1\nwait 0ns\nkill it for 1ms when \"boot 2\" after 0ns\n\
                  wait 0ns\nkill 0 for 1ms\nwait 0ns\nend\n";
    assert_eq!(text(bundle.join("shrunk.txt")), shrunk);
    let mut replay = dumping(under_main!("fragile_after_a_restart"), &folder);
    run(replay.env("PEER_NEMESIS", bundle.join("shrunk.txt")))
        .failed()
        .says(&["it was killed twice"]);
}

#[peer_test]
async fn a_trigger_that_never_fires_is_one_warning_also_in_a_campaign() {
    let warning = &WarningMessage::TriggerNotFired("kill when \"compacting\"".into()).to_string();
    for campaign in ["", "100ms"] {
        let (lenient, strict) = (Folder::new(), Folder::new());
        let test = |strict, folder| {
            run(dumping(under_main!("waits_in_vain"), folder)
                .envs([("PEER_CAMPAIGN", campaign), ("PEER_STRICT", strict)]))
        };
        let printed = test("off", &lenient).passed().stderr;
        assert_eq!(printed.matches(warning).count(), 1, "{printed}");
        let ran = test("on", &strict).failed();
        says(&ran.stdout, &[warning]);
        let findings =
            summary(&strict).map(|(_, summary)| summary["findings"].as_array().unwrap().len());
        assert_eq!(
            findings,
            (!campaign.is_empty()).then_some(1),
            "{}",
            ran.stderr
        );
    }
}

#[peer_test(strict)]
async fn a_repeated_schedule_goes_on_until_its_trigger_has_fired() -> peer::Result {
    let nodes = [ct_peer!(server("echo >> boots; echo boot $(wc -l < boots)")).await?];
    playing(
        &nodes,
        "repeat 2\npause it for 1ms when \"boot 5\"\nkill 0 for 1ms",
    )
    .run(Duration::ZERO, pending())
    .await?;
    assert_eq!(text(nodes[0].priv_dir()?.join("boots")).len(), 5);
    Ok(())
}

#[peer_test]
async fn a_repeated_schedule_warns_if_its_trigger_fires_in_no_pass() -> peer::Result {
    let file = priv_dir()?.join("shrunk.txt");
    std::fs::write(
        &file,
        "peer schedule 6\nrepeat 2\nkill it for 1ms when never\npause 0 for 1ms\nend",
    )?;
    run(under_main!("waits_in_vain").env("PEER_NEMESIS", file))
        .passed()
        .says(&["never fired", "injected 12 faults"]);
    Ok(())
}
