//! How a stall explains objects that are gone, and calls that hang.

use std::future::pending;

use peer::history::{History, Registers};
use peer::prelude::*;
use support::outcomes::assert_stall;
use support::schedules::playing;
use support::{SHORT, says};

const RECOVERY: Duration = Duration::from_secs(2);

const WAITING_LINE: u32 = line!() + 3;

async fn hang() -> Option<u64> {
    tokio::sync::Notify::new().notified().await;
    None
}

/// Returns the stall of a nemesis whose only client repeats this read.
async fn stall_of(nodes: &[Peer], read: impl Fn() -> peer::Call<Option<u64>>) -> peer::Failure {
    let history = History::<Registers<u64>>::new().timeout(SHORT);
    let workload = history.clients(1, async |client| {
        client.read("x", read()).await;
    });
    let nemesis = playing(nodes, "pause 0 for 1ms").recovery(RECOVERY);
    nemesis.run(Duration::ZERO, workload).await.unwrap_err()
}

#[track_caller]
fn assert_advises_no_more_time(failure: &peer::Failure) {
    assert!(!failure.to_string().contains("::recovery"), "{failure}");
}

#[peer_test(nodes = 1, allow = ["call"])]
async fn a_stall_names_a_gone_object(nodes: Nodes) -> peer::Result {
    let _unused = nodes[0].hold((), async |()| Ok('a')).await?;
    let register = nodes[0].hold((), async |()| Ok(Some(1_u64))).await?;
    nodes[0].restart().await?;

    let failure = stall_of(&nodes, || register.with((), async |value, ()| *value)).await;
    assert_stall(&failure, &["Option<u64>` that was made at", "hold_again"]);
    assert!(!failure.to_string().contains("`char`"), "{failure}");
    assert_advises_no_more_time(&failure);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_stall_names_the_call_that_keeps_an_object(nodes: Nodes) -> peer::Result {
    async fn compact(_: &mut (), (): ()) {
        hang().await;
    }

    let store = nodes[0].hold((), async |()| Ok(())).await?;
    let _compacting = store.with((), compact).begin().await?;

    let failure = stall_of(&nodes, || store.with_ref((), async |(), ()| None)).await;
    let line = format!("stalled_objects.rs:{WAITING_LINE}");
    assert_stall(&failure, &["::compact` at", &line, "wait for its object"]);
    assert_advises_no_more_time(&failure);
    Ok(nodes[0].kill().await?)
}

#[peer_test(nodes = 1)]
async fn a_stall_says_where_cancelled_calls_have_hung(nodes: Nodes) -> peer::Result {
    let store = nodes[0].hold((), async |()| Ok(())).await?;

    let failure = stall_of(&nodes, || store.with_ref((), async |(), ()| hang().await)).await;
    let line = format!("stalled_objects.rs:{WAITING_LINE}");
    assert_stall(&failure, &["has had a reply", &line]);
    assert_advises_no_more_time(&failure);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_stall_names_a_call_for_which_a_client_still_waits(nodes: Nodes) {
    let history = History::<Registers<u64>>::new().timeout(peer::UNLIMITED);
    let workload = history.clients(1, async |client| {
        let read = nodes[0].call(hang, ()).timeout(peer::UNLIMITED);
        client.read("x", read).await;
    });

    let nemesis = playing(&nodes, "pause 0 for 1ms").recovery(RECOVERY);
    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
    assert_stall(&failure, &["::hang` at", "has had a reply"]);
    assert_advises_no_more_time(&failure);
}

#[peer_test(nodes = 1)]
async fn errors_of_an_object_may_end_with_more_time(nodes: Nodes) -> peer::Result {
    async fn refuse(_: &(), (): ()) -> peer::Result<Option<u64>> {
        Err("no leader yet".into())
    }

    let store = nodes[0].hold((), async |()| Ok(())).await?;
    let background = store.with_ref((), async |(), ()| hang().await);
    let _background = background.begin().await?;

    let failure = stall_of(&nodes, || store.with_ref((), refuse)).await;
    assert_stall(&failure, &["no leader yet", "Nemesis::recovery"]);
    assert!(
        !failure.to_string().contains("has had a reply"),
        "{failure}"
    );
    Ok(nodes[0].kill().await?)
}

#[peer_test(nodes = 1)]
async fn a_vacant_role_names_its_hung_call(nodes: Nodes) -> peer::Result {
    let members = nodes.hold_all((), async |_, ()| Ok(())).await?;
    let nemesis = playing(&nodes, "pause leader for 1ms")
        .role("leader", || {
            members.find_peer((), async |(), ()| hang().await)
        })
        .recovery(RECOVERY);

    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    let line = format!("stalled_objects.rs:{WAITING_LINE}");
    assert_stall(&failure, &["`leader`", "has had a reply", &line]);
    assert_advises_no_more_time(&failure);
    Ok(())
}

#[peer_test(nodes = 1, allow = ["call", "history"])]
async fn the_final_phase_names_a_gone_object(nodes: Nodes) -> peer::Result {
    let register = nodes[0].hold((), async |()| Ok(None)).await?;
    let history = History::<Registers<u64>>::new().recovery(SHORT);
    let read = || register.with((), async |value, ()| *value);
    history.client(0).read("x", read()).await;
    nodes[0].restart().await?;

    let phase = history.finally(1, async |client, key| client.read(key, read()).await);
    let failure = phase.await.unwrap_err();
    says(&failure, &["that was made at", "hold_again"]);
    assert_advises_no_more_time(&failure);
    Ok(())
}
