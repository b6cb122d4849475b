//! The faults that a test defines itself.

use std::future::pending;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use support::outcomes::{assert_crash_under_nemesis, faults_in};
use support::schedules::{do_nothing, exit_with, playing, request_exit};
use support::{SHORT, run, says, sum, under_main};

use super::failed_run::FailedRun;

#[peer_test(nodes = 2)]
async fn both_functions_run_for_each_node(nodes: Nodes) -> peer::Result {
    let calls = Arc::new(Mutex::new(Vec::new()));
    let record = |function: &'static str| {
        let calls = Arc::clone(&calls);
        async move |node: Peer| {
            // An `Rc` across an `await` shows that the future need not be `Send`.
            let name = Rc::new(node.name().to_owned());
            tokio::task::yield_now().await;
            calls.lock().unwrap().push(format!("{function} {name}"));
            Ok(())
        }
    };
    playing(&nodes, "custom 'Add Member' all for 1ms")
        .faults([Fault::custom("add member", record("begin"), record("end"))])
        .run(Duration::ZERO, pending())
        .await?;

    let calls = calls.lock().unwrap().clone();
    let (begins, ends) = calls.split_at(nodes.len());
    for node in &nodes {
        let name = node.name();
        assert!(begins.contains(&format!("begin {name}")), "{calls:?}");
        assert!(ends.contains(&format!("end {name}")), "{calls:?}");
    }
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_node_may_exit_after_begin_and_is_restarted_after_end(nodes: Nodes) -> peer::Result {
    let assert_is_down = async |node: Peer| {
        // `state()` would tell the test about the exit, and so excuse it.
        says(format!("{node:?}"), &["Down(Exited(7))"]);
        Ok(())
    };
    let leave = Fault::custom("leave", request_exit, assert_is_down).stops_node();
    playing(&nodes, "custom leave 0 for 0s\ncustom leave 0 for 0s")
        .faults([leave])
        .run(Duration::ZERO, pending())
        .await?;

    assert_eq!(nodes[0].call(sum, (vec![1, 2],)).await?, 3);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_paused_node_may_exit_once_it_is_resumed(nodes: Nodes) -> peer::Result {
    let first_pid = nodes[0].os_pid();
    let leave = Fault::custom("leave", request_exit, do_nothing).stops_node();
    let lines = "start pause 0 for 9ms\ncustom leave 0 for 1ms\ncustom leave 0 for 1ms";
    playing(&nodes, lines)
        .faults([leave])
        .run(Duration::ZERO, pending())
        .await?;

    assert_ne!(nodes[0].os_pid(), first_pid);
    Ok(())
}

#[peer_test(nodes = 1, crashes = "ignore")]
async fn a_crash_is_excused_only_during_a_fault_that_stops_the_node(nodes: Nodes) {
    let crash = async |node: Peer| {
        node.cast(exit_with, (8,));
        Ok(())
    };
    let leave = Fault::custom("leave", request_exit, do_nothing).stops_node();
    let compact = Fault::custom("compact", crash, do_nothing);
    let nemesis =
        playing(&nodes, "custom leave 0 for 1ms\ncustom compact 0 for 1h").faults([leave, compact]);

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
    let leave = Fault::custom("leave", async |_| Err("no quorum".into()), end);
    let nemesis = playing(&nodes, "custom leave 0 for 1h").faults([leave]);

    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    says(
        failure,
        &[
            "`begin` of `custom leave 0 for 3600s`",
            "failed: no quorum",
            concat!(file!(), ":"),
        ],
    );
    assert!(HAS_ENDED.load(Ordering::SeqCst));
}

#[peer_test(nodes = 1)]
async fn a_hang_names_the_fault(nodes: Nodes) {
    let leave = Fault::custom("leave", do_nothing, async |_| pending().await);
    let nemesis = playing(&nodes, "start pause 0 for 9ms\ncustom leave 0 for 1ms")
        .faults([leave])
        .recovery(SHORT);

    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    says(
        failure,
        &["`end`", "`custom leave 0 for 1ms`", "did not return within"],
    );
}

#[peer_test(nodes = 1)]
async fn a_function_may_wait_for_the_end_of_another_fault(nodes: Nodes) -> peer::Result {
    let call_the_node = async |node: Peer| {
        node.call(sum, (vec![],)).timeout(peer::UNLIMITED).await?;
        Ok(())
    };
    playing(&nodes, "start pause 0 for 9ms\ncustom ask 0 for 1ms")
        .faults([Fault::custom("ask", call_the_node, do_nothing)])
        .run(Duration::ZERO, pending())
        .await
}

#[peer_test(weight = 2)]
async fn an_overlap_with_a_custom_fault_is_shrunk_and_replayed() {
    let failed = FailedRun::of(under_main!("needs_an_overlap").env("PEER_SHRINK", "10m"));
    let shrunk = failed.bundle.join("shrunk.txt");
    let expected =
        "peer schedule 3\nwait 1ms\nstart kill 0 for 5ms\nwait 0ns\ncustom compact 0 for 5ms\n";
    says(failed.read("shrunk.txt"), &[expected]);
    assert_eq!(faults_in(&shrunk), ["kill", "custom"]);
    says(
        failed.read("timeline.jsonl"),
        &["nodes[0]: noise", "nodes[0]: compact"],
    );

    let replayed = FailedRun::of(under_main!("needs_an_overlap").env("PEER_NEMESIS", shrunk));
    replayed
        .ran
        .says(&["`custom compact 0 for 5ms`", "it is down"]);
}

#[peer_test(nodes = 1)]
async fn begin_may_wait_for_a_node_that_another_fault_has_killed(nodes: Nodes) -> peer::Result {
    let begin = async |node: Peer| {
        eventually(peer::UNLIMITED, || node.call(sum, (vec![],))).await?;
        request_exit(node).await
    };
    playing(&nodes, "start kill 0 for 9ms\ncustom leave 0 for 1ms")
        .faults([Fault::custom("leave", begin, do_nothing).stops_node()])
        .run(Duration::ZERO, pending())
        .await?;

    assert_eq!(nodes[0].call(sum, (vec![1, 2],)).await?, 3);
    Ok(())
}

#[peer_test(nodes = 1, crashes = "ignore")]
async fn a_crash_of_the_process_that_rejoins_is_not_excused(nodes: Nodes) {
    let stop = async |node: Peer| Ok(node.stop().await?);
    let restart_and_crash = async |node: Peer| {
        node.restart().await?;
        node.call(exit_with, (101,)).await.unwrap_err();
        Ok(())
    };
    let leave = Fault::custom("leave", stop, restart_and_crash).stops_node();
    let nemesis = playing(&nodes, "custom leave 0 for 1ms").faults([leave]);

    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    assert_crash_under_nemesis(&failure, &nodes[0], &Reason::Exited(101));
}

#[peer_test]
async fn a_restart_that_spawns_no_process_after_an_excused_exit_fails_the_run() -> peer::Result {
    let directory = priv_dir()?.join("removed");
    std::fs::create_dir(&directory)?;
    let nodes = [ct_peer!({ current_dir: &directory }).await?];

    let remove_directory = async move |_| Ok(std::fs::remove_dir(&directory)?);
    let leave = Fault::custom("leave", request_exit, remove_directory).stops_node();
    let nemesis = Nemesis::new(&nodes)
        .schedule("peer schedule 3\ncustom leave 0 for 1ms\nend")
        .faults([leave]);

    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    let error = failure.error().downcast_ref();
    assert!(error.is_some_and(peer::Error::is_boot_failed), "{failure}");
    says(
        failure,
        &["`custom leave 0 for 1ms`", "cannot enter its directory"],
    );
    Ok(())
}

#[peer_test]
async fn an_exit_that_is_excused_after_its_fault_is_named() {
    let ran = run(&mut under_main!("leaves_late")).passed();
    let reason = Reason::Exited(7);
    ran.says(&[&format!(
        "went down after `custom leave 0 for 1ms` had ended ({reason})"
    )]);
}
