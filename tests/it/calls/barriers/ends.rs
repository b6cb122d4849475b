//! The end of a test while nodes wait at barriers, and what its report says about them.

use support::outcomes::failed_summary;

use super::*;

/// Waits at a barrier, and prints why that failed, even if the node is being stopped.
#[remote]
async fn wait_and_say() {
    let mut barrier = Box::pin(peer::barrier("loaded"));
    arrive(&mut barrier.as_mut()).await;
    let (said, heard) = std::sync::mpsc::channel::<()>();
    // Delays the end of the node until the error is printed. Then `said` is dropped, and this
    // receives an error.
    peer::node::on_stop(move || assert!(heard.recv_timeout(DEADLINE).is_err()));
    peer::node::origin()
        .unwrap()
        .send("arrived", peer::node::name());
    println!("{}", barrier.await.unwrap_err());
    drop(said);
}

#[peer_test(nodes = 1)]
#[ignore = "run by `the_end_of_the_test_ends_all_waits`"]
async fn driven_fails_while_a_node_waits(nodes: Nodes) -> peer::Result {
    let options = StartOptions::new().shutdown(Shutdown::Graceful(DEADLINE));
    let waits = ct_peer!(options).await?;
    waits.cast(wait_and_say, ());
    mailbox::<String>("arrived").recv_within(DEADLINE).await?;
    let own = tokio::spawn(peer::barrier("other"));
    let second = waits_at(&nodes[0], "other").await?;
    drop(second);
    drop(own);
    Err("no quorum")?
}

#[test]
fn the_end_of_the_test_ends_all_waits() {
    let folder = Folder::new();
    let ran = run(&mut dumps::dumping(
        driven!("driven_fails_while_a_node_waits"),
        &folder,
    ))
    .failed();
    ran.says(&[
        "the scope of barrier::ends::driven_fails_while_a_node_waits has ended: the test failed",
    ]);
    // Both nodes were still waiting when the test ended.
    let [(_, summary)] = dumps::bundles(&folder);
    let of_nodes = |field| {
        format!(
            "{} {}",
            summary["nodes"][0][field], summary["nodes"][1][field]
        )
    };
    says(of_nodes("barriers"), &["other", "loaded"]);
    says(of_nodes("calls"), &["it::barrier::meet_aloud"]);
}

#[peer_test(nodes = 1, timetrap = "2s")]
#[ignore = "run by `a_test_that_hangs_at_a_barrier_says_so`"]
async fn driven_hangs_at_a_barrier(_nodes: Nodes) -> peer::Result {
    Ok(peer::barrier("loaded").await?)
}

#[test]
fn a_test_that_hangs_at_a_barrier_says_so() {
    let summary = failed_summary(&mut driven!("driven_hangs_at_a_barrier"));
    says(&summary["barriers"], &["loaded"]);
    assert_eq!(summary["verdict"], "timed_out");
}

#[peer_test]
#[ignore = "run by `a_broken_link_is_reported_before_the_barrier`"]
async fn driven_is_taken_down_at_a_barrier() -> peer::Result {
    // These arguments make the crash report slow. If the barrier broke before the report, the test
    // would fail with its error.
    let node = ct_peer!({ peer_down: PeerDown::Crash, args: vec!["a word"; 20_000] }).await?;
    let mut own = pin!(peer::barrier("loaded"));
    arrive(&mut own).await;
    node.cast(exit, (3,));
    Ok(own.await?)
}

#[test]
fn a_broken_link_is_reported_before_the_barrier() {
    let summary = failed_summary(&mut driven!("driven_is_taken_down_at_a_barrier"));
    says(&summary["cause"], &[&Reason::Exited(3).to_string()]);
    // The error of the barrier would have the location of its `?`.
    assert!(
        summary["verdict"] == "failed" && summary["location"].is_null(),
        "{summary}"
    );
}
