//! What a healthy program observes does not depend on `peer`.

use std::process::Command;

use peer::prelude::*;
use support::differential::{self, is_traced, perform, proc_status, start_traced};
use support::*;

/// Asserts that the program prints the same as a traced peer and by itself.
async fn assert_alike(steps: &[impl AsRef<str>]) {
    let mut command = Command::new(differential::executable());
    command.arg("input").args(steps.iter().map(AsRef::as_ref));
    let by_itself = run(&mut command).passed().stdout;

    let as_peer = perform(&start_traced(steps).await).await;
    assert_eq!(as_peer, by_itself.lines().collect::<Vec<_>>());
}

/// Only on x86_64 can a tracer repeat a call.
#[cfg(target_arch = "x86_64")]
mod calls {
    use super::*;

    /// The calls that a signal or a stop ends with `EINTR`, and two that the kernel restarts.
    const CALLS: [&str; 10] = [
        "read",
        "recv",
        "send",
        "accept",
        "connect",
        "epoll_wait",
        "epoll_pwait",
        "sigtimedwait",
        "poll",
        "nanosleep",
    ];

    async fn assert_calls_end_alike(noise: &str) {
        assert_alike(&CALLS.map(|call| format!("wait {call} {noise}"))).await;
    }

    #[peer_test]
    async fn time_out_while_children_end() {
        assert_calls_end_alike("children").await;
    }

    #[peer_test]
    async fn time_out_while_an_ignored_signal_arrives() {
        assert_calls_end_alike("hup").await;
    }

    #[peer_test]
    async fn time_out_while_signals_without_an_action_arrive() {
        assert_calls_end_alike("others").await;
    }

    #[peer_test]
    async fn are_interrupted_by_a_handled_signal() {
        assert_calls_end_alike("handled").await;
    }

    #[peer_test]
    async fn transfer_everything_while_ignored_signals_arrive() {
        assert_alike(&["transfer write", "transfer send", "transfer recv"]).await;
    }

    #[peer_test]
    async fn time_out_while_the_test_sends_an_ignored_signal() -> peer::Result {
        const GAP: Duration = Duration::from_millis(20);

        let peer = start_traced(&["wait recv test"]).await;
        peer.input("\n")?;
        printed(&peer, "waiting").await;
        until("the call", async || {
            !proc_status(&peer).contains("State:\tR")
        })
        .await;

        let signal_until_gone = async {
            while tokio::time::timeout(GAP, peer.gone()).await.is_err() {
                // This fails once the peer has ended.
                let _ = peer.signal(Signal::Hup);
            }
        };
        soon("the time-out", signal_until_gone).await;

        let timed_out = format!("Some({}), early: false", libc::EAGAIN);
        says(format!("{:?}", peer.output()), &[&timed_out]);
        Ok(())
    }
}

#[peer_test]
async fn signals_timers_and_threads() {
    assert_alike(&["signals 1000", "timer", "threads 200"]).await;
}

#[peer_test]
async fn children_that_fail_or_crash() {
    let mut steps = Vec::new();
    for kind in ["fork", "vfork", "clone", "clone-vm"] {
        steps.push(format!("child {kind} exit"));
        steps.push(format!("child {kind} crash"));
    }
    assert_alike(&steps).await;
}

#[peer_test]
async fn handled_faults() {
    let mut steps = Vec::new();
    for handler in [
        "return",
        "return nodefer",
        "return onstack siginfo",
        "jump",
        "jump nodefer",
        "jump onstack masked",
    ] {
        steps.push(format!("handle {handler}"));
        steps.push("fault 10".to_owned());
    }
    assert_alike(&steps).await;
}

#[peer_test]
async fn few_of_many_faults_stop_for_the_tracer() -> peer::Result {
    let peer = start_traced(&["handle return", "fault 50000", "idle hang"]).await;
    peer.input("\n")?;
    printed(&peer, "50000 faults").await;

    // Each stop for the tracer counts as a voluntary context switch.
    let stops: u32 = proc_status(&peer)
        .lines()
        .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:\t"))
        .ok_or("the peer has ended")?
        .parse()?;
    assert!(stops < 25_000, "{stops}");

    until("the tracer to return", async || is_traced(&peer)).await;
    Ok(peer.stop().await?)
}

#[peer_test]
fn a_wait_for_any_child_in_the_test_freezes_no_peer() {
    run(&mut under_libtest!("beside_a_wait_for_any_child")).passed();
}

#[peer_test]
fn a_test_that_forbids_tracing_later_freezes_no_peer() {
    run(&mut under_libtest!("after_tracing_is_forbidden")).passed();
}
