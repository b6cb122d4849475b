//! What breaks a barrier, at once and for all participants that wait.

use super::*;

/// Asserts that the error names `node`, which went down for `reason`.
#[track_caller]
fn is_down(reported: &Reported, node: &Peer, reason: &Reason) {
    assert!(reported.is_barrier && !reported.is_timeout, "{reported:?}");
    assert_eq!(
        (reported.reason.as_ref(), reported.node.as_deref()),
        (Some(reason), Some(node.node().as_str()))
    );
    says(
        &reported.text,
        &["`loaded`", &node.node(), &reason.to_string()],
    );
}

#[peer_test]
async fn a_node_that_goes_down_breaks_it_for_all() -> peer::Result {
    for connection in CONNECTIONS {
        for end in ["exits", "is killed", "is stopped", "is restarted"] {
            let options = || StartOptions::new().connection(connection);
            let nodes = [
                ct_peer!(options()).await?,
                ct_peer!(options()).await?,
                ct_peer!(options()).await?,
            ];
            let calls = [
                waits_at(&nodes[0], "loaded").await?,
                waits_at(&nodes[1], "loaded").await?,
            ];
            let last = &nodes[2];
            let reason = match end {
                "exits" => {
                    last.cast(exit, (3,));
                    Reason::Exited(3)
                }
                "is killed" => {
                    last.kill().await?;
                    Reason::Killed(9)
                }
                "is stopped" => {
                    last.stop().await?;
                    Reason::Stopped
                }
                _ => {
                    last.restart().await?;
                    Reason::Stopped
                }
            };
            for call in calls {
                let reported = call.await??.unwrap_err();
                is_down(&reported, last, &reason);
                if end == "exits" {
                    says(
                        &reported.text,
                        &[
                            "the node went down: ",
                            "last output of the node:\n    | last words",
                        ],
                    );
                }
            }
            for node in nodes {
                if node.state() == PeerState::Running {
                    node.stop().await?;
                }
            }
        }
    }
    Ok(())
}

#[peer_test(nodes = 2)]
async fn a_waiting_node_that_goes_down_breaks_it_too(nodes: Nodes) -> peer::Result {
    let mut own = pin!(peer::barrier("loaded"));
    arrive(&mut own).await;
    let _gone = waits_at(&nodes[1], "loaded").await?;
    nodes[1].cast(exit, (5,));
    let error = own.await.unwrap_err();
    is_down(&Reported::from(error), &nodes[1], &Reason::Exited(5));
    // The next barrier of this name is a new one.
    let call = waits_at(&nodes[0], "loaded").await?;
    peer::barrier("loaded").await?;
    assert_eq!(call.await??, Ok(()));
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_node_that_does_not_boot_breaks_it(nodes: Nodes) -> peer::Result {
    let call = waits_at(&nodes[0], "loaded").await?;
    let booting = ct_peer!({ exec: ("sh", ["-c", "exit 7"]), wait_boot: WaitBoot::No }).await?;
    let reported = call.await??.unwrap_err();
    is_down(&reported, &booting, &Reason::Exited(7));
    Ok(())
}

/// Uses a barrier among nodes, which must break like a barrier of all participants.
#[peer_test(nodes = 4)]
async fn the_first_reason_is_reported(nodes: Nodes) -> peer::Result {
    let call = waits(&nodes[0], "loaded", Who::Nodes, DEADLINE).await?;
    nodes[1].kill().await?;
    nodes[2].cast(exit, (5,));
    nodes[2].gone().await;
    let reported = call.await??.unwrap_err();
    is_down(&reported, &nodes[1], &Reason::Killed(9));
    Ok(())
}

/// Arrives at a barrier and withdraws, so that the barrier waits for this node again.
#[remote]
async fn arrive_and_leave(name: String) {
    let mut barrier = Box::pin(peer::barrier(&name));
    arrive(&mut barrier.as_mut()).await;
    drop(barrier);
}

#[peer_test(nodes = 2)]
async fn dropping_a_barrier_withdraws_the_participant(nodes: Nodes) -> peer::Result {
    let call = waits_at(&nodes[0], "loaded").await?;
    nodes[1]
        .call(arrive_and_leave, ("loaded".to_owned(),))
        .await?;
    {
        let mut own = pin!(peer::barrier("loaded"));
        arrive(&mut own).await;
    }
    let other = waits_at(&nodes[1], "loaded").await?;
    let mut own = pin!(peer::barrier("loaded").timeout(DEADLINE));
    own.as_mut().await?;
    assert_eq!((call.await??, other.await??), (Ok(()), Ok(())));
    // A barrier forgets its options when its last participant withdraws, so the next ones may
    // choose others.
    nodes[1]
        .call(arrive_and_leave, ("loaded".to_owned(),))
        .await?;
    let calls = nodes
        .iter()
        .map(|node| beside(node.call(meet, ("loaded".to_owned(), Who::Nodes))));
    for call in calls.collect::<Vec<_>>() {
        assert_eq!(call.await??, Ok(()));
    }
    Ok(())
}
