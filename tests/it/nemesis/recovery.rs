//! What the nemesis requires of the clients after a fault, and how it explains a stall.

use std::cell::{Cell, RefCell};
use std::future::{pending, ready};

use peer::history::{History, Model, Registers};
use peer::prelude::*;
use support::histories::{explanation, reply};
use support::outcomes::assert_stall;
use support::schedules::playing;
use support::{SHORT, run, says, under_main, until, wording};

/// A workload whose reads succeed until the node is restarted, and then fail with "no quorum".
pub(super) fn clients_that_fail_after_a_restart(
    history: &History<Registers<u64>>,
    node: &Peer,
) -> impl Future<Output = peer::Result> {
    let first_pid = node.os_pid();
    history.clients(20, async move |client| {
        let answer = if node.os_pid() == first_pid {
            Ok(None)
        } else {
            Err("no quorum")
        };
        client.read("x", ready(answer)).await;
    })
}

/// Runs a nemesis that stalls because no node has the role `leader`, and returns its failure.
async fn stall_without_a_leader(nodes: &[Peer]) -> peer::Failure {
    playing(nodes, "kill leader for 1ms")
        .role("leader", || ready(None::<Peer>))
        .recovery(SHORT)
        .run(Duration::ZERO, pending())
        .await
        .unwrap_err()
}

#[peer_test(nodes = 1)]
async fn a_cluster_that_does_not_recover_fails(nodes: Nodes) {
    let history = History::new();
    let workload = clients_that_fail_after_a_restart(&history, &nodes[0]);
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
        client.read("x", ready(Err("no quorum"))).await;
    });
    let nemesis = playing(&nodes, "pause 0 for 1ms\nkill 0 for 2ms")
        .progress(0)
        .recovery(SHORT);

    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
    assert_stall(&failure, &["no quorum", "`kill 0 for 2ms`"]);
}

#[peer_test]
async fn a_client_that_never_recovers_is_named() {
    let report = run(&mut under_main!("one_client_stays_silent"))
        .passed()
        .text();
    says(&report, &["client 1", "after `kill 0 for 1ms` had ended"]);
    assert!(!report.contains("client 0"), "{report}");
}

#[peer_test(nodes = 1)]
async fn a_stall_checks_the_history(nodes: Nodes) {
    let history = History::<Registers<u64>>::new();
    history.client(0).write("x", 1, reply(())).await;
    history.client(0).read("x", reply(None)).await;

    let failure = stall_without_a_leader(&nodes).await;
    let violation = &explanation(&history)[0];
    assert_stall(
        &failure,
        &["`leader`", "the history up to here is invalid", violation],
    );
    assert!(
        !failure.to_string().contains("Nemesis::recovery"),
        "{failure}"
    );
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct HangingModel;

impl Model for HangingModel {
    type Input = ();
    type Output = ();

    fn apply(&mut self, (): &()) {
        peer::block_on(pending())
    }
}

#[peer_test(nodes = 1)]
async fn a_stall_is_reported_although_the_model_hangs(nodes: Nodes) {
    let history = History::<HangingModel>::new();
    history.client(0).call("x", (), reply(())).await;

    let failure = stall_without_a_leader(&nodes).await;
    assert_stall(&failure, &["`leader`"]);
}

#[peer_test(nodes = 1)]
async fn a_stall_names_the_nodes_that_the_test_has_stopped(nodes: Nodes) -> peer::Result {
    nodes[0].stop().await?;

    let failure = stall_without_a_leader(&nodes).await.to_string();
    says(
        &failure,
        &["down, but not through a fault: `", nodes[0].name()],
    );
    assert!(!failure.contains("Nemesis::recovery"), "{failure}");
    Ok(())
}

#[peer_test(nodes = 1)]
async fn clients_go_back_through_the_old_keys_after_a_fault(nodes: Nodes) -> peer::Result {
    let history = History::<Registers<u64>>::new().interval(Duration::ZERO);
    let newest_key = Cell::new(0);
    let visited_old_keys = RefCell::new(Vec::new());
    let clients = history.clients(1, async |client| {
        let key = client.key();
        let (_, number) = key.rsplit_once('-').unwrap();
        let number: usize = number.parse().unwrap();
        newest_key.set(newest_key.get().max(number));
        if number + 3 <= newest_key.get() {
            visited_old_keys.borrow_mut().push(number);
        }
        client.read(&key, reply(None)).await;
    });

    // Without a fault, the clients sample the old keys in ascending order.
    let counts_down = |keys: &[usize]| keys.is_sorted_by(|earlier, later| *earlier == later + 1);
    let has_gone_back = async || visited_old_keys.borrow().windows(5).any(counts_down);
    let workload = async {
        tokio::select! {
            result = clients => result,
            () = until("five old keys in descending order", has_gone_back) => Ok(()),
        }
    };

    // The fault waits for its role, which is vacant until there are enough old keys.
    let late_node = || (newest_key.get() > 9).then_some(&nodes[0]);
    playing(&nodes, "pause late for 1ms\nwait 1h")
        .role("late", || ready(late_node()))
        .run(Duration::ZERO, workload)
        .await
}

#[peer_test]
async fn a_cluster_that_only_trickles_is_a_warning() {
    let ran = run(&mut under_main!("trickles")).passed();
    ran.says(&["warning (history): the cluster hardly recovered"]);
}

#[peer_test(nodes = 1, allow = ["history"])]
async fn a_schedule_makes_half_of_the_clients_patient_and_all_faster(nodes: Nodes) -> peer::Result {
    let history = History::<Registers<u64>>::new()
        .timeout(Duration::from_millis(1))
        .interval(Duration::from_secs(100));
    let rounds_by_client = RefCell::new([0; 2]);
    let clients = history.clients(2, async |client| {
        client.read("x", pending::<Result<_, String>>()).await;
        rounds_by_client.borrow_mut()[client.rank()] += 1;
    });

    let one_has_three_rounds = async || rounds_by_client.borrow().iter().any(|count| *count >= 3);
    let workload = async {
        // The nemesis begins after the first poll of its workload.
        tokio::task::yield_now().await;
        tokio::select! {
            result = clients => result,
            () = until("three rounds", one_has_three_rounds) => Ok(()),
        }
    };
    playing(&nodes, "client_patience 1h\nclient_pace 1000\nwait 1h")
        .run(Duration::ZERO, workload)
        .await?;

    assert!(
        rounds_by_client.borrow().contains(&0),
        "the patient client should still wait for its first reply: {rounds_by_client:?}"
    );
    Ok(())
}
