//! What the nemesis does to nodes, and when it fails a test.

use std::future::{pending, ready};

use peer::nemesis::Nemesis;
use peer::prelude::*;
use support::dumps::text;
use support::schedules::{playing, scripted_server};
use support::{DEADLINE, SHORT, kill_yourself, says, sum};

#[peer_test(crashes = "ignore")]
async fn a_failed_restart_names_its_fault_first() -> peer::Result {
    let nodes = [ct_peer!(scripted_server("mkdir once || exit 3")).await?];
    let nemesis = playing(&nodes, "kill 0 for 1ms");

    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    says(
        failure.to_string().lines().next().unwrap(),
        &["could not heal `kill 0 for 1ms`: ", nodes[0].name()],
    );
    let error = failure.error().downcast_ref();
    assert!(error.is_some_and(peer::Error::is_boot_failed), "{failure}");
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_failing_workload_ends_the_fault(nodes: Nodes) -> peer::Result {
    let is_silent = async || nodes[0].call(sum, (vec![],)).timeout(SHORT).await.is_err();
    let workload = async {
        eventually(DEADLINE, is_silent).await?;
        Err("the node is silent".into())
    };
    let nemesis = playing(&nodes, "pause 0 for 1h");

    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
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
    let nemesis = Nemesis::new(&nodes);
    let failure = nemesis.run(DEADLINE, ready(Ok(()))).await.unwrap_err();
    says(failure, &["ended before the first fault"]);
}

#[peer_test(nodes = 2, crashes = "ignore")]
async fn a_crash_fails_the_run_although_the_client_ignores_it(nodes: Nodes) {
    let workload = async {
        nodes[1].call(kill_yourself, ()).await.unwrap_err();
        pending().await
    };
    let nemesis = playing(&nodes, "wait 1h\nkill all for 1ms");

    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
    says(failure, &[nodes[1].name(), "went down by itself"]);
}

/// Whether a signal or a tracer has stopped the node's process.
fn is_stopped(node: &Peer) -> bool {
    let stat = text(format!("/proc/{}/stat", node.os_pid().unwrap()));
    // The state follows the name of the process.
    let (_, after_name) = stat.rsplit_once(") ").unwrap();
    after_name.starts_with(['T', 't'])
}

#[peer_test]
async fn a_slow_node_stops_and_runs_in_turns() -> peer::Result {
    let nodes = [ct_peer!(scripted_server("")).await?];
    let until_stopped_is = async |expected| {
        while is_stopped(&nodes[0]) != expected {
            tokio::task::yield_now().await;
        }
    };
    let workload = async {
        until_stopped_is(true).await;
        for _ in 0..2 {
            until_stopped_is(false).await;
            until_stopped_is(true).await;
        }
        Ok(())
    };
    playing(&nodes, "slow 50% 0 for 1h")
        .run(Duration::ZERO, workload)
        .await?;

    assert!(!is_stopped(&nodes[0]));
    Ok(())
}
