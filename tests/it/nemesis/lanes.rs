//! Faults that overlap.

use std::future::{pending, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peer::history::{History, Registers};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use peer_runtime::verdicts::pending_warning::WarningMessage;
use support::outcomes::{ANY, assert_stall, lines_like};
use support::{SHORT, run, says, sum, under_main};
use tokio::sync::Notify;

use support::schedules::{idle, playing, server};

/// Plays `lines`, and runs `check` while their last faults are still in effect. The workload then
/// ends.
async fn check_after(
    nodes: &[Peer],
    lines: &str,
    check: impl Future<Output = peer::Result>,
) -> peer::Result {
    let reached = Arc::new(Notify::new());
    let notify = Arc::clone(&reached);
    let mark = Fault::custom(
        "mark",
        async move |_| {
            notify.notify_one();
            Ok(())
        },
        async |_| Ok(()),
    );
    let workload = async {
        reached.notified().await;
        check.await
    };
    playing(nodes, &format!("{lines}\ncustom mark 0 for 1h"))
        .faults([mark])
        .run(Duration::ZERO, workload)
        .await
}

/// A custom fault, and a function that tells whether it is in effect.
fn flag(name: &str) -> (Fault, impl Fn() -> bool + Clone + Send + Sync + use<>) {
    let flag = Arc::new(AtomicBool::new(false));
    let set = |value| {
        let flag = Arc::clone(&flag);
        async move |_: Peer| {
            flag.store(value, Ordering::SeqCst);
            Ok(())
        }
    };
    (Fault::custom(name, set(true), set(false)), move || {
        flag.load(Ordering::SeqCst)
    })
}

#[peer_test(nodes = 4)]
async fn a_node_comes_back_when_its_last_fault_ends(nodes: Nodes) -> peer::Result {
    let lines =
        "start pause 0,1 for 1h\nstart kill 2,3 for 1h\npause 0,2 for 1ms\nkill 1,3 for 1ms";
    let check = async {
        says(
            nodes[0]
                .call(sum, (vec![],))
                .timeout(SHORT)
                .await
                .unwrap_err(),
            &["paused"],
        );
        assert!(
            nodes[1..]
                .iter()
                .all(|node| node.state() == PeerState::Down(Reason::Killed(9))),
            "{nodes:?}"
        );
        Ok(())
    };
    check_after(&nodes, lines, check).await?;
    assert_eq!(nodes.call_all(sum, (vec![1, 2],)).await?, [3; 4]);
    Ok(())
}

#[peer_test]
async fn a_restart_that_waits_for_another_fault_keeps_the_overlaps() -> peer::Result {
    let nodes = [ct_peer!(server("while [ -e blocked ]; do sleep 0.01; done")).await?];
    let file = |node: Peer| peer::Result::<_>::Ok(node.priv_dir()?.join("blocked"));
    let block = async move |node| Ok(std::fs::write(file(node)?, "")?);
    let unblock = async move |node| Ok(std::fs::remove_file(file(node)?)?);
    let is_blocked = async move |node| {
        file(node)?.metadata()?;
        Ok(())
    };
    let faults = [
        Fault::custom("block", block, unblock),
        Fault::custom("look", is_blocked, async |_| Ok(())),
    ];
    // The pause and the second kill hit a node that is booting.
    let lines = "start custom block 0 for 9ms\nkill 0 for 1ms\npause 0 for 1ms\nkill 0 for 1ms\n\
                 custom look 0 for 1ms";
    playing(&nodes, lines)
        .faults(faults)
        .run(Duration::ZERO, pending())
        .await?;
    assert_eq!(nodes[0].state(), PeerState::Running);
    Ok(())
}

#[peer_test(nodes = 2)]
async fn a_boot_does_not_time_out_during_another_fault(nodes: Nodes) -> peer::Result {
    let hasty = nodes[0]
        .options()
        .clone()
        .wait_boot(peer::WaitBoot::For(Duration::from_millis(1)));
    check_after(&nodes, "start pause 1 for 1h", async {
        Ok(nodes[0].restart_with(hasty).await?)
    })
    .await
}

#[peer_test(nodes = 2)]
async fn a_role_may_be_vacant_until_the_other_fault_ends(nodes: Nodes) -> peer::Result {
    let ((election, is_vacant), before) = (flag("election"), nodes[1].os_pid());
    playing(
        &nodes,
        "start custom election 0 for 9ms\nkill leader for 1ms",
    )
    .faults([election])
    .role("leader", || ready(nodes.last().filter(|_| !is_vacant())))
    .recovery(SHORT)
    .run(Duration::ZERO, pending())
    .await?;
    assert_ne!(nodes[1].os_pid(), before);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_role_that_stays_vacant_after_an_overlap_fails(nodes: Nodes) {
    let nemesis = playing(&nodes, "start pause 0 for 9ms\nkill leader for 1ms")
        .role("leader", || ready(None::<Peer>));
    let failure = nemesis
        .recovery(SHORT)
        .run(Duration::ZERO, pending())
        .await
        .unwrap_err();
    assert_stall(&failure, &["`leader`", "`pause 0 for 9ms`"]);
}

#[peer_test(nodes = 1)]
async fn clients_need_to_succeed_only_after_all_faults_have_ended(nodes: Nodes) {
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
    let nemesis = playing(
        &nodes,
        "start custom long 0 for 9ms\nkill 0 for 1ms\npause 0 for 1ms",
    );
    let nemesis = nemesis
        .faults([idle("long")])
        .recovery(Duration::from_secs(2));
    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
    assert_stall(
        &failure,
        &[
            "`custom long 0 for 9ms`",
            "`kill 0 for 1ms`",
            "`pause 0 for 1ms`",
            "Nemesis::recovery",
        ],
    );
}

#[peer_test(nodes = 2)]
async fn an_error_of_one_fault_heals_the_others(nodes: Nodes) -> peer::Result {
    let broken = Fault::custom(
        "broken",
        async |_| Err("no quorum".into()),
        async |_| Ok(()),
    );
    let nemesis = playing(
        &nodes,
        "start pause 0 for 1h\nstart kill 1 for 1h\ncustom broken 0 for 1h",
    )
    .faults([broken]);
    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    says(
        failure,
        &[
            "no quorum",
            "the last overlapping faults: `pause 0 for 3600s`, `kill 1 for 3600s` and",
        ],
    );
    assert_eq!(nodes.call_all(sum, (vec![1, 2],)).await?, [3; 2]);
    Ok(())
}

#[peer_test(nodes = 2, own_dirs)]
async fn many_lanes_on_few_nodes_leave_all_nodes_running(nodes: Nodes) -> peer::Result {
    nodes
        .iter()
        .try_for_each(|node| std::fs::write(node.priv_dir().unwrap().join("data"), "rows"))?;
    let leave = Fault::custom(
        "leave",
        async |node| {
            // Another fault may have killed the node already.
            let _ = node.kill().await;
            Ok(())
        },
        async |_| Ok(()),
    )
    .stops_node();
    let brief = Duration::ZERO..Duration::from_millis(8);
    Nemesis::new(&nodes)
        .beside([Fault::kill().of_all(), Fault::pause().of_all()])
        .beside([leave, Fault::flip_bit("data")])
        .lasting(brief.clone())
        .gaps(brief)
        .run(Duration::from_millis(100), pending())
        .await?;
    assert_eq!(nodes.call_all(sum, (vec![1, 2],)).await?, [3; 2]);
    Ok(())
}

#[peer_test]
async fn a_lane_that_never_overlapped_is_named() {
    let report = run(&mut under_main!("three_lanes")).passed().text();
    says(
        &report,
        &[&WarningMessage::LaneNeverOverlapped("`custom alone`".into()).to_string()],
    );
    assert_eq!(
        lines_like(&report, WarningMessage::LaneNeverOverlapped(ANY.into())),
        1,
        "{report}"
    );
}

static EACH_HANGS: AtomicBool = AtomicBool::new(false);

async fn hanging(_: Peer, _: usize) -> peer::Result {
    if EACH_HANGS.load(Ordering::SeqCst) {
        pending().await
    } else {
        Ok(())
    }
}

#[peer_test(nodes = 2, each = hanging)]
async fn a_kill_ends_the_each_function_of_its_node(nodes: Nodes) -> peer::Result {
    EACH_HANGS.store(true, Ordering::SeqCst);
    let mend = Fault::custom(
        "mend",
        async |_| {
            EACH_HANGS.store(false, Ordering::SeqCst);
            Ok(())
        },
        async |_| Ok(()),
    );
    let nemesis = playing(
        &nodes,
        "start pause 1 for 9ms\nkill 0 for 1ms\nstart kill 0 for 5ms\ncustom mend 1 for 1ms",
    );
    nemesis.faults([mend]).run(Duration::ZERO, pending()).await
}

static EACH_FAILS: AtomicBool = AtomicBool::new(false);
static EACH_RAN: Notify = Notify::const_new();

async fn failing(_: Peer, _: usize) -> peer::Result {
    if !EACH_FAILS.load(Ordering::SeqCst) {
        return Ok(());
    }
    EACH_RAN.notify_one();
    Err("cannot join".into())
}

#[peer_test(nodes = 2, each = failing)]
async fn an_each_function_that_fails_during_a_fault_runs_again(nodes: Nodes) -> peer::Result {
    let set = |fails| {
        async move |_: Peer| {
            EACH_FAILS.store(fails, Ordering::SeqCst);
            Ok(())
        }
    };
    let nemesis = playing(&nodes, "start custom cut 1 for 1h\nkill 0 for 1ms")
        .faults([Fault::custom("cut", set(true), set(false))]);
    nemesis
        .run(Duration::ZERO, async {
            EACH_RAN.notified().await;
            Ok(())
        })
        .await
}
