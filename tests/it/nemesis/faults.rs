//! What the nemesis does to nodes, and when it fails a test.

use std::cell::RefCell;
use std::future::{pending, ready};

use peer::history::{History, Registers};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use support::outcomes::assert_stall;
use support::schedules::{idle, playing, server};
use support::{DEADLINE, SHORT, kill_yourself, says, sum, wording};

#[peer_test(crashes = "ignore")]
async fn a_failed_restart_names_its_fault_first() -> peer::Result {
    let nodes = [ct_peer!(server("mkdir once || exit 3")).await?];
    let failure = playing(&nodes, "kill 0 for 1ms")
        .run(Duration::ZERO, pending())
        .await
        .unwrap_err();
    says(
        failure.to_string().lines().next().unwrap(),
        &["could not heal `kill 0 for 1ms`: ", nodes[0].name()],
    );
    assert!(
        failure
            .error()
            .downcast_ref()
            .is_some_and(peer::Error::is_boot_failed)
    );
    Ok(())
}

#[peer_test(nodes = 3)]
async fn a_role_is_looked_up_for_each_fault(nodes: Nodes) -> peer::Result {
    let before: Vec<_> = nodes.iter().map(Peer::os_pid).collect();
    let answers = RefCell::new(vec![Some(&nodes[0]), None, Some(&nodes[2]), None]);
    playing(
        &nodes,
        "kill leader for 1ms\nkill leader for 1ms\npause all for 1ms",
    )
    .role("leader", || ready(answers.borrow_mut().pop().flatten()))
    .run(Duration::ZERO, pending())
    .await?;
    let restarted: Vec<bool> = nodes
        .iter()
        .zip(before)
        .map(|(node, pid)| node.os_pid() != pid)
        .collect();
    assert_eq!(restarted, [true, false, true]);
    assert_eq!(nodes.call_all(sum, (vec![1, 2],)).await?, [3; 3]);
    says(
        Nemesis::new(&nodes)
            .run(DEADLINE, pending())
            .await
            .unwrap_err(),
        &["a test runs one nemesis"],
    );
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_failing_workload_ends_the_fault(nodes: Nodes) -> peer::Result {
    let workload = async {
        eventually(DEADLINE, async || {
            nodes[0].call(sum, (vec![],)).timeout(SHORT).await.is_err()
        })
        .await?;
        Err("the node is silent".into())
    };
    let failure = playing(&nodes, "pause 0 for 1h")
        .run(Duration::ZERO, workload)
        .await
        .unwrap_err();
    assert_eq!(failure.to_string(), "the node is silent");
    assert_eq!(nodes[0].call(sum, (vec![1, 2],)).await?, 3);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_fault_whose_nodes_are_down_takes_no_time(nodes: Nodes) -> peer::Result {
    nodes[0].stop().await?;
    playing(&nodes, "kill 0 for 1h")
        .run(Duration::ZERO, pending())
        .await
}

#[peer_test(nodes = 1)]
async fn a_workload_without_any_fault_fails(nodes: Nodes) {
    says(
        Nemesis::new(&nodes)
            .run(DEADLINE, ready(Ok(())))
            .await
            .unwrap_err(),
        &["ended before the first fault"],
    );
}

#[peer_test(nodes = 2, crashes = "ignore")]
async fn a_crash_fails_the_run_although_the_client_ignores_it(nodes: Nodes) {
    let workload = async {
        nodes[1].call(kill_yourself, ()).await.unwrap_err();
        pending().await
    };
    let failure = playing(&nodes, "wait 1h\nkill all for 1ms")
        .run(Duration::ZERO, workload)
        .await
        .unwrap_err();
    says(failure, &[nodes[1].name(), "went down by itself"]);
}

#[peer_test(nodes = 1)]
async fn a_cluster_that_does_not_recover_fails(nodes: Nodes) {
    let (history, first) = (History::<Registers<u64>>::new(), nodes[0].os_pid());
    let workload = history.clients(20, async |client| {
        client
            .read(
                "x",
                ready(if nodes[0].os_pid() == first {
                    Ok(None)
                } else {
                    Err("no quorum")
                }),
            )
            .await;
    });
    let nemesis = playing(&nodes, "kill 0 for 1ms").recovery(Duration::from_secs(2));
    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
    assert_stall(
        &failure,
        &[
            wording::NO_SUCCESS,
            " within 2s, after `kill 0 for 1ms` had ended",
            "no quorum",
        ],
    );
}

#[peer_test(nodes = 1)]
async fn without_progress_faults_follow_each_other_and_only_the_end_needs_a_success(nodes: Nodes) {
    let history = History::<Registers<u64>>::new();
    let workload = history.clients(1, async |client| {
        _ = client
            .read("x", ready(Err::<Option<u64>, _>("no quorum")))
            .await
    });
    let nemesis = playing(&nodes, "pause 0 for 1ms\nkill 0 for 2ms")
        .progress(0)
        .recovery(SHORT);
    assert_stall(
        &nemesis.run(Duration::ZERO, workload).await.unwrap_err(),
        &["no quorum", "`kill 0 for 2ms`"],
    );
}

#[peer_test]
async fn a_slow_node_stops_and_runs_in_turns() -> peer::Result {
    let nodes = [ct_peer!(server("")).await?];
    let is_stopped = || {
        let status =
            std::fs::read_to_string(format!("/proc/{}/stat", nodes[0].os_pid().unwrap())).unwrap();
        status.rsplit(") ").next().unwrap().starts_with(['T', 't'])
    };
    let workload = async {
        for expected in [true, false, true, false, true] {
            while is_stopped() != expected {
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    };
    playing(&nodes, "slow 50% 0 for 1h")
        .run(Duration::ZERO, workload)
        .await?;
    assert!(!is_stopped());
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_role_without_a_node_fails(nodes: Nodes) {
    let nemesis = playing(&nodes, "kill leader for 1s")
        .role("leader", || ready(Err::<Peer, _>("split vote")));
    let failure = nemesis
        .recovery(SHORT)
        .run(Duration::ZERO, pending())
        .await
        .unwrap_err();
    says(failure, &["no node had the role `leader`", "split vote"]);
}

#[peer_test(nodes = 2)]
async fn mistakes_are_refused_before_the_workload_starts(nodes: Nodes) {
    let with = |fault| Nemesis::new(&nodes).faults([Fault::pause(), fault]);
    for (nemesis, why) in [
        (with(Fault::isolate()), "the fault `isolate`: add `network`"),
        (with(Fault::power_off()), "`disks`"),
        (
            with(Fault::kill().of("leader")),
            "there is no role `leader`",
        ),
        (with(Fault::kill().of("old leader")), "cannot be a role"),
        (with(Fault::kill().of_any(3)), "cannot hit 3 of 2 nodes"),
        (
            with(Fault::kill().lasting(DEADLINE..SHORT)),
            "must not end before it starts",
        ),
        (
            playing(&nodes, "kill 2 for 1s"),
            "line 2, `kill 2 for 1s`: the nodes have the ranks 0 to 1",
        ),
        (with(Fault::ring()), "the fault `ring`: add `network`"),
        (with(Fault::ring().of_any(2)), "it takes no target"),
        (
            with(Fault::kill().stops_node()),
            "only `Fault::custom(..)` takes `stops_node()`",
        ),
        (with(Fault::kill()).beside([Fault::power_off()]), "`disks`"),
        (
            with(Fault::flip_bit("*")),
            "has no directory of its own; add `own_dirs`",
        ),
        (
            with(Fault::truncate("../*")),
            "the fault `truncate \"../*\"`: the pattern must stay in the node's directory",
        ),
        (
            playing(&nodes, "flip_bit 1 /tmp/* 0 for 1s"),
            "line 2, `flip_bit 1 /tmp/* 0 for 1s`: the pattern must stay",
        ),
        (
            playing(&nodes, "custom leave 0 for 1s"),
            "line 2, `custom leave 0 for 1s`: there is no custom fault `leave`",
        ),
        (
            with(idle("leave")).beside([idle("Leave")]),
            "two different custom faults have the name",
        ),
        (with(idle("a\nb")), "cannot be the name of a custom fault"),
        (
            with(Fault::slow(1.0)),
            "the share must be above 0 and below 1",
        ),
        (
            with(Fault::kill().when(" ")),
            "cannot be the text of a trigger",
        ),
        (with(Fault::kill().when_synced("wal/*")), "`disks`"),
        (
            with(Fault::kill().after(SHORT..SHORT)),
            "`after(..)` needs `when(..)`",
        ),
        (
            playing(&nodes, "kill 0 for 1s where leader is 0"),
            "there is no role `leader`",
        ),
        (
            playing(&nodes, "kill it for 1s"),
            "`it` is the node of an event",
        ),
        (
            with(Fault::kill().of("mastr")).role("master", || ready(nodes.first())),
            "or write `master`",
        ),
        (Nemesis::new(&[]), "no nodes"),
    ] {
        says(
            nemesis
                .run(SHORT, async { panic!("the workload started") })
                .await
                .unwrap_err(),
            &[why],
        );
    }
}
