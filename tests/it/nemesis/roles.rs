//! The roles that faults record, and those that they aim at without being asked to.

use std::cell::Cell;
use std::future::{pending, ready};

use peer::prelude::*;
use peer_runtime::verdicts::pending_warning::WarningMessage;
use support::dumps::{bundles, dumping, text};
use support::{Folder, run, says, under_main};

use support::schedules::playing;

#[peer_test(weight = 3)]
async fn a_replay_hits_the_role_that_the_fault_happened_to_hit() -> peer::Result {
    let (folder, blind) = (Folder::new(), priv_dir()?.join("blind.txt"));
    std::fs::write(
        &blind,
        "peer schedule 1\npause 0,2 for 1ms\nkill 2 for 1ms\nend",
    )?;
    let ran = run(dumping(under_main!("needs_its_leader"), &folder)
        .env("LEADER", "2")
        .env("PEER_NEMESIS", &blind))
    .failed();
    ran.says(&[
        "nodes[0], nodes[2]: pause (nodes[2] is leader)",
        "nodes[2]: kill (leader)",
        "played.txt",
    ]);
    let [(bundle, _)] = bundles(&folder);
    let played = bundle.join("played.txt");
    says(text(&played), &["kill 2 for 1ms where leader is 2"]);
    let replay = |file| {
        run(dumping(under_main!("needs_its_leader"), &folder)
            .env("LEADER", "1")
            .env("PEER_NEMESIS", file))
    };
    replay(&blind).passed();
    replay(&played).failed().says(&[
        "nodes[0], nodes[1]: pause (nodes[1] is leader)",
        "nodes[1]: kill (leader)",
    ]);
    Ok(())
}

#[peer_test(weight = 3)]
async fn only_a_new_seed_draws_default_faults_on_roles() {
    let drawn = |seed| {
        let folder = Folder::new();
        let mut test = dumping(under_main!("needs_its_leader"), &folder);
        run(test.env("LEADER", "1").env("PEER_SEED", seed)).failed();
        let [(bundle, _)] = bundles(&folder);
        text(bundle.join("schedule.txt"))
    };
    // A seed gives the same schedule in every release.
    assert_eq!(
        drawn("7"),
        "peer schedule 1\nwait 1ms\npause 1 for 1ms\nwait 1ms\nkill 1 for 1ms\nwait 1ms\nend\n"
    );
    let on_roles = "peer schedule 4\nwait 1ms\nkill 0 for 1ms where leader is 0\nwait 1ms\n\
                    pause 1 for 1ms where leader is 1\nwait 1ms\npause 2 for 1ms\nwait 1ms\n\
                    kill 2 for 1ms\nwait 1ms\nend\n";
    assert_eq!(drawn("2000000000000007"), on_roles);
    says(drawn(""), &["where leader is"]);
}

#[peer_test(nodes = 2, strict)]
async fn a_fault_keeps_its_ranks_if_their_role_is_vacant_or_its_lookup_hangs(
    nodes: Nodes,
) -> peer::Result {
    let before: Vec<_> = nodes.iter().map(Peer::os_pid).collect();
    playing(&nodes, "kill 1 for 1ms where leader is 1")
        .role("leader", || ready(None::<Peer>))
        .role("spare", pending::<Option<Peer>>)
        .run(Duration::ZERO, pending())
        .await?;
    assert!(nodes[0].os_pid() == before[0] && nodes[1].os_pid() != before[1]);
    Ok(())
}

#[peer_test(nodes = 3, strict)]
async fn a_fault_on_the_same_node_does_not_follow_the_role(nodes: Nodes) -> peer::Result {
    let (before, leader) = (Vec::from_iter(nodes.iter().map(Peer::os_pid)), Cell::new(2));
    let nemesis = playing(
        &nodes,
        "start pause 0 for 2ms where leader is 0\nkill same node for 1ms",
    );
    nemesis
        .role("leader", || ready(nodes.get(leader.replace(1))))
        .run(Duration::ZERO, pending())
        .await?;
    assert_eq!(
        [0, 1, 2].map(|rank| nodes[rank].os_pid() != before[rank]),
        [false, false, true]
    );
    Ok(())
}

#[peer_test]
async fn a_role_that_is_never_found_is_a_warning() {
    let warning = WarningMessage::RoleNotFound("leader".into()).to_string();
    run(&mut under_main!("has_no_leader"))
        .failed()
        .says(&[&warning, "injected 5 of 5 faults"]);
    // This seed aims no fault at a role.
    let ran =
        run(under_main!("has_no_leader").envs([("PEER_CAMPAIGN", "1ms"), ("PEER_SEED", "7")]))
            .failed();
    ran.says(&[&warning, "its faults: 1 × kill, 1 × pause, 1 × slow 0.9"]);
}

#[peer_test]
async fn a_regression_test_warns_of_a_role_that_is_never_found() {
    run(&mut under_main!("repeats_without_its_leader"))
        .failed()
        .says(&["never found a node with the role `leader`"]);
}
