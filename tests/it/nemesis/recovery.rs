//! What the nemesis requires of the clients after a fault, and how it explains a stall.

use std::cell::{Cell, RefCell};
use std::future::{pending, ready};

use peer::history::{History, Model, Registers};
use peer::prelude::*;
use support::outcomes::assert_stall;
use support::{SHORT, run, says, under_main, until};

use support::histories::explanation;
use support::schedules::playing;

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
    history
        .client(0)
        .write("x", 1, ready(Ok::<_, String>(())))
        .await;
    history
        .client(0)
        .read("x", ready(Ok::<_, String>(None)))
        .await;
    let nemesis = playing(&nodes, "kill leader for 1ms")
        .role("leader", || ready(None::<Peer>))
        .recovery(SHORT);
    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    assert_stall(
        &failure,
        &[
            "`leader`",
            "the history up to here is invalid",
            &explanation(&history)[0],
        ],
    );
    assert!(
        !failure.to_string().contains("Nemesis::recovery"),
        "{failure}"
    );
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Hangs;

impl Model for Hangs {
    type Input = ();
    type Output = ();

    fn apply(&mut self, (): &()) {
        peer::block_on(pending())
    }
}

#[peer_test(nodes = 1)]
async fn a_stall_is_reported_although_the_model_hangs(nodes: Nodes) {
    let history = History::<Hangs>::new();
    history
        .client(0)
        .call("x", (), ready(Ok::<_, String>(())))
        .await;
    let nemesis = playing(&nodes, "kill leader for 1ms")
        .role("leader", || ready(None::<Peer>))
        .recovery(SHORT);
    assert_stall(
        &nemesis.run(Duration::ZERO, pending()).await.unwrap_err(),
        &["`leader`"],
    );
}

#[peer_test(nodes = 1)]
async fn a_stall_names_the_nodes_that_the_test_has_stopped(nodes: Nodes) -> peer::Result {
    nodes[0].stop().await?;
    let nemesis = playing(&nodes, "kill leader for 1ms")
        .role("leader", || ready(None::<Peer>))
        .recovery(SHORT);
    let failure = nemesis
        .run(Duration::ZERO, pending())
        .await
        .unwrap_err()
        .to_string();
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
    let (newest, old_keys) = (Cell::new(0), RefCell::new(Vec::new()));
    let clients = history.clients(1, async |client| {
        let key = client.key();
        let number: usize = key
            .rsplit(|letter: char| !letter.is_ascii_digit())
            .next()
            .unwrap()
            .parse()
            .unwrap();
        newest.set(newest.get().max(number));
        old_keys
            .borrow_mut()
            .extend((number + 3 <= newest.get()).then_some(number));
        client.read(&key, ready(Ok::<_, String>(None))).await;
    });
    // Without a fault, the clients sample the old keys in ascending order.
    let has_gone_back = async || {
        old_keys
            .borrow()
            .windows(5)
            .any(|keys| keys.is_sorted_by(|a, b| *a == b + 1))
    };
    let workload = async {
        tokio::select! {
            result = clients => result,
            () = until("five old keys in descending order", has_gone_back) => Ok(()),
        }
    };
    let nemesis = playing(&nodes, "pause late for 1ms\nwait 1h");
    nemesis
        .role("late", || ready(nodes.first().filter(|_| newest.get() > 9)))
        .run(Duration::ZERO, workload)
        .await
}

#[peer_test]
async fn a_cluster_that_only_trickles_is_a_warning() {
    run(&mut under_main!("trickles"))
        .passed()
        .says(&["warning (history): the cluster hardly recovered"]);
}

#[peer_test(nodes = 1, allow = ["history"])]
async fn a_schedule_makes_half_of_the_clients_patient_and_all_faster(nodes: Nodes) -> peer::Result {
    let history = History::<Registers<u64>>::new()
        .timeout(Duration::from_millis(1))
        .interval(Duration::from_secs(100));
    let rounds = RefCell::new([0; 2]);
    let clients = history.clients(2, async |client| {
        client.read("x", pending::<Result<_, String>>()).await;
        rounds.borrow_mut()[client.rank()] += 1;
    });
    let workload = async {
        // The nemesis begins after the first poll of its workload.
        tokio::task::yield_now().await;
        tokio::select! {
            result = clients => result,
            () = until("three rounds", async || rounds.borrow().iter().any(|count| *count >= 3)) => Ok(()),
        }
    };
    playing(&nodes, "client_patience 1h\nclient_pace 1000\nwait 1h")
        .run(Duration::ZERO, workload)
        .await?;
    assert!(rounds.borrow().contains(&0), "{rounds:?}");
    Ok(())
}
