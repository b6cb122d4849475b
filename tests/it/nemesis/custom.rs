//! The faults that a test defines itself.

use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use support::dumps::{bundles, dumping, text};
use support::outcomes::{assert_crash_under_nemesis, faults_in};
use support::{Folder, SHORT, run, says, sum, under_main};

use support::schedules::playing;

#[remote]
fn exit_with(status: i32) {
    peer::node::halt(status);
}

#[peer_test(nodes = 2)]
async fn both_functions_run_for_each_node(nodes: Nodes) -> peer::Result {
    let calls = Arc::new(Mutex::new(Vec::new()));
    let record = |what: &'static str| {
        let calls = Arc::clone(&calls);
        async move |node: Peer| {
            // The future need not be `Send`.
            let name = std::rc::Rc::new(node.name().to_owned());
            tokio::task::yield_now().await;
            calls.lock().unwrap().push(format!("{what} {name}"));
            Ok(())
        }
    };
    let nemesis = playing(&nodes, "custom 'Add Member' all for 1ms");
    nemesis
        .faults([Fault::custom("add member", record("begin"), record("end"))])
        .run(Duration::ZERO, pending())
        .await?;
    let calls = calls.lock().unwrap().clone();
    for (what, calls) in ["begin", "end"].into_iter().zip([&calls[..2], &calls[2..]]) {
        assert!(
            nodes
                .iter()
                .all(|node| calls.contains(&format!("{what} {}", node.name()))),
            "{calls:?}"
        );
    }
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_node_may_exit_after_begin_and_is_restarted_after_end(nodes: Nodes) -> peer::Result {
    let end = async |node: Peer| {
        // `state()` would tell the test about the exit, and so excuse it.
        says(format!("{node:?}"), &["Down(Exited(7))"]);
        Ok(())
    };
    let leave = Fault::custom(
        "leave",
        async |node| {
            node.cast(exit_with, (7,));
            Ok(())
        },
        end,
    )
    .stops_node();
    playing(&nodes, "custom leave 0 for 0s\ncustom leave 0 for 0s")
        .faults([leave])
        .run(Duration::ZERO, pending())
        .await?;
    assert_eq!(nodes[0].call(sum, (vec![1, 2],)).await?, 3);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_paused_node_may_exit_once_it_is_resumed(nodes: Nodes) -> peer::Result {
    let before = nodes[0].os_pid();
    let leave = Fault::custom(
        "leave",
        async |node| {
            node.cast(exit_with, (7,));
            Ok(())
        },
        async |_| Ok(()),
    )
    .stops_node();
    let nemesis = playing(
        &nodes,
        "start pause 0 for 9ms\ncustom leave 0 for 1ms\ncustom leave 0 for 1ms",
    );
    nemesis
        .faults([leave])
        .run(Duration::ZERO, pending())
        .await?;
    assert_ne!(nodes[0].os_pid(), before);
    Ok(())
}

#[peer_test(nodes = 1, crashes = "ignore")]
async fn a_crash_is_excused_only_during_a_fault_that_stops_the_node(nodes: Nodes) {
    let exit = |name, status| {
        Fault::custom(
            name,
            async move |node| {
                node.cast(exit_with, (status,));
                Ok(())
            },
            async |_| Ok(()),
        )
    };
    let nemesis = playing(&nodes, "custom leave 0 for 1ms\ncustom compact 0 for 1h");
    let nemesis = nemesis.faults([exit("leave", 7).stops_node(), exit("compact", 8)]);
    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    assert_crash_under_nemesis(&failure, &nodes[0], &Reason::Exited(8));
    says(
        failure,
        &["if `custom compact` is meant to take its node down"],
    );
}

#[peer_test(nodes = 1)]
async fn an_error_names_the_fault_and_end_still_runs(nodes: Nodes) {
    static HAS_ENDED: AtomicBool = AtomicBool::new(false);
    let end = async |_| {
        HAS_ENDED.store(true, Ordering::SeqCst);
        Ok(())
    };
    let fault = Fault::custom("leave", async |_| Err("no quorum".into()), end);
    let failure = playing(&nodes, "custom leave 0 for 1h")
        .faults([fault])
        .run(Duration::ZERO, pending())
        .await;
    says(
        failure.unwrap_err(),
        &[
            "`begin` of `custom leave 0 for 3600s`",
            "failed: no quorum",
            "tests/it/nemesis/custom.rs:",
        ],
    );
    assert!(HAS_ENDED.load(Ordering::SeqCst));
}

#[peer_test(nodes = 1)]
async fn a_hang_names_the_fault(nodes: Nodes) {
    let fault = Fault::custom("leave", async |_| Ok(()), async |_| pending().await);
    let nemesis = playing(&nodes, "start pause 0 for 9ms\ncustom leave 0 for 1ms")
        .faults([fault])
        .recovery(SHORT);
    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    says(
        failure,
        &["`end`", "`custom leave 0 for 1ms`", "did not return within"],
    );
}

#[peer_test(nodes = 1)]
async fn a_function_may_wait_for_the_end_of_another_fault(nodes: Nodes) -> peer::Result {
    let fault = Fault::custom(
        "ask",
        async |node| {
            Ok(node
                .call(sum, (vec![],))
                .timeout(peer::UNLIMITED)
                .await
                .map(drop)?)
        },
        async |_| Ok(()),
    );
    playing(&nodes, "start pause 0 for 9ms\ncustom ask 0 for 1ms")
        .faults([fault])
        .run(Duration::ZERO, pending())
        .await
}

#[peer_test(weight = 2)]
async fn an_overlap_with_a_custom_fault_is_shrunk_and_replayed() {
    let [first, again] = [(); 2].map(|()| Folder::new());
    run(dumping(under_main!("needs_an_overlap"), &first).env("PEER_SHRINK", "10m")).failed();
    let [(bundle, _)] = bundles(&first);
    let shrunk =
        "peer schedule 3\nwait 1ms\nstart kill 0 for 5ms\nwait 0ns\ncustom compact 0 for 5ms\n";
    says(text(bundle.join("shrunk.txt")), &[shrunk]);
    assert_eq!(faults_in(bundle.join("shrunk.txt")), ["kill", "custom"]);
    says(
        text(bundle.join("timeline.jsonl")),
        &["nodes[0]: noise", "nodes[0]: compact"],
    );
    let replay = run(dumping(under_main!("needs_an_overlap"), &again)
        .env("PEER_NEMESIS", bundle.join("shrunk.txt")));
    replay
        .failed()
        .says(&["`custom compact 0 for 5ms`", "it is down"]);
}

#[peer_test(nodes = 1)]
async fn begin_may_wait_for_a_node_that_another_fault_has_killed(nodes: Nodes) -> peer::Result {
    let begin = async |node: Peer| {
        eventually(peer::UNLIMITED, || node.call(sum, (vec![],))).await?;
        node.cast(exit_with, (7,));
        Ok(())
    };
    let nemesis = playing(&nodes, "start kill 0 for 9ms\ncustom leave 0 for 1ms");
    nemesis
        .faults([Fault::custom("leave", begin, async |_| Ok(())).stops_node()])
        .run(Duration::ZERO, pending())
        .await?;
    assert_eq!(nodes[0].call(sum, (vec![1, 2],)).await?, 3);
    Ok(())
}

#[peer_test(nodes = 1, crashes = "ignore")]
async fn a_crash_of_the_process_that_rejoins_is_not_excused(nodes: Nodes) {
    let rejoin = async |node: Peer| {
        node.restart().await?;
        node.call(exit_with, (101,)).await.unwrap_err();
        Ok(())
    };
    let leave = Fault::custom("leave", async |node| Ok(node.stop().await?), rejoin).stops_node();
    let failure = playing(&nodes, "custom leave 0 for 1ms")
        .faults([leave])
        .run(Duration::ZERO, pending())
        .await;
    assert_crash_under_nemesis(&failure.unwrap_err(), &nodes[0], &Reason::Exited(101));
}

#[peer_test]
async fn a_restart_that_spawns_no_process_after_an_excused_exit_fails_the_run() -> peer::Result {
    let directory = priv_dir()?.join("removed");
    std::fs::create_dir(&directory)?;
    let nodes = [ct_peer!({ current_dir: &directory }).await?];
    let begin = async |node: Peer| {
        node.cast(exit_with, (7,));
        Ok(())
    };
    let leave = Fault::custom("leave", begin, async move |_| {
        Ok(std::fs::remove_dir(&directory)?)
    })
    .stops_node();
    let nemesis = Nemesis::new(&nodes).schedule("peer schedule 3\ncustom leave 0 for 1ms\nend");
    let failure = nemesis
        .faults([leave])
        .run(Duration::ZERO, pending())
        .await
        .unwrap_err();
    assert!(
        failure
            .error()
            .downcast_ref::<peer::Error>()
            .is_some_and(peer::Error::is_boot_failed),
        "{failure}"
    );
    says(
        failure,
        &["`custom leave 0 for 1ms`", "cannot enter its directory"],
    );
    Ok(())
}

#[peer_test]
async fn an_exit_that_is_excused_after_its_fault_is_named() {
    run(&mut under_main!("leaves_late"))
        .passed()
        .says(&[&format!(
            "went down after `custom leave 0 for 1ms` had ended ({})",
            Reason::Exited(7)
        )]);
}
