//! What a healthy program observes does not depend on `peer`.

use std::process::Command;
use std::time::Duration;

use peer::prelude::*;
use support::*;

use crate::{performing, status, subject};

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

/// Starts a traced peer that waits for a line of input before it performs the steps.
async fn traced(steps: &[String]) -> Peer {
    let peer = peer::start(performing(steps)).await.unwrap();
    assert!(
        !status(&peer).contains("TracerPid:\t0"),
        "{}",
        status(&peer)
    );
    peer
}

/// Lets the peer perform its steps, and returns its output.
async fn output(peer: &Peer) -> Vec<String> {
    peer.input("\n").unwrap();
    let reason = gone(peer).await;
    let lines: Vec<String> = peer
        .output()
        .iter()
        .map(|line| line.text().to_owned())
        .collect();
    assert_eq!(reason, Reason::Exited(0), "{lines:#?}");
    lines
}

async fn assert_alike(steps: impl IntoIterator<Item = impl ToString>) {
    let steps: Vec<String> = steps.into_iter().map(|step| step.to_string()).collect();
    let alone = run(Command::new(subject()).arg("input").args(&steps))
        .passed()
        .stdout;
    assert_eq!(
        output(&traced(&steps).await).await,
        alone.lines().collect::<Vec<_>>()
    );
}

/// Only on x86_64 can a tracer repeat a call.
#[cfg(target_arch = "x86_64")]
mod calls {
    use super::*;

    async fn time_out_alike(noise: &str) {
        assert_alike(CALLS.map(|call| format!("wait {call} {noise}"))).await;
    }

    #[tokio::test]
    async fn time_out_while_children_end() {
        time_out_alike("children").await;
    }

    #[tokio::test]
    async fn time_out_while_an_ignored_signal_arrives() {
        time_out_alike("hup").await;
    }

    #[tokio::test]
    async fn time_out_while_signals_without_an_action_arrive() {
        time_out_alike("others").await;
    }

    #[tokio::test]
    async fn are_interrupted_by_a_handled_signal() {
        time_out_alike("handled").await;
    }

    #[tokio::test]
    async fn transfer_everything_while_ignored_signals_arrive() {
        assert_alike(["transfer write", "transfer send", "transfer recv"]).await;
    }

    /// Starts a peer whose `recv` times out, and waits until it is in that call.
    async fn receiving() -> Peer {
        let peer = traced(&["wait recv test".to_owned()]).await;
        peer.input("\n").unwrap();
        printed(&peer, "waiting").await;
        until("the call", async || !status(&peer).contains("State:\tR")).await;
        peer
    }

    #[tokio::test]
    async fn time_out_while_the_test_sends_an_ignored_signal() {
        let peer = receiving().await;
        let signalling = async {
            while tokio::time::timeout(Duration::from_millis(20), peer.gone())
                .await
                .is_err()
            {
                // Fails once the peer has ended.
                let _ = peer.signal(Signal::Hup);
            }
        };
        soon("the time-out", signalling).await;
        says(
            format!("{:?}", peer.output()),
            &[&format!("Some({}), early: false", libc::EAGAIN)],
        );
    }
}

#[tokio::test]
async fn signals_timers_and_threads() {
    assert_alike(["signals 1000", "timer", "threads 200"]).await;
}

#[tokio::test]
async fn children_that_fail_or_crash() {
    let kinds = ["fork", "vfork", "clone", "clone-vm"];
    assert_alike(
        kinds
            .iter()
            .flat_map(|how| ["exit", "crash"].map(|end| format!("child {how} {end}"))),
    )
    .await;
}

#[tokio::test]
async fn handled_faults() {
    let handlers = [
        "return",
        "return nodefer",
        "return onstack siginfo",
        "jump",
        "jump nodefer",
        "jump onstack masked",
    ];
    assert_alike(
        handlers
            .iter()
            .flat_map(|how| [format!("handle {how}"), "fault 10".to_owned()]),
    )
    .await;
}

/// Each stop for the tracer counts as a voluntary context switch.
#[tokio::test]
async fn few_of_many_faults_stop_for_the_tracer() {
    let peer = traced(&["handle return", "fault 50000", "idle hang"].map(str::to_owned)).await;
    peer.input("\n").unwrap();
    printed(&peer, "50000 faults").await;
    let stops = status(&peer).lines().find_map(|line| {
        line.strip_prefix("voluntary_ctxt_switches:\t")?
            .parse::<u32>()
            .ok()
    });
    assert!(stops.unwrap() < 25_000, "{stops:?}");
    until("the tracer to return", async || {
        !status(&peer).contains("TracerPid:\t0")
    })
    .await;
    peer.stop().await.unwrap();
}

#[tokio::test]
#[ignore = "run by `a_wait_for_any_child_in_the_test_freezes_no_peer`"]
async fn beside_a_wait_for_any_child() {
    let peer =
        traced(&["threads 300", "signals 3000", "child clone exit"].map(str::to_owned)).await;
    std::thread::spawn(|| {
        while !matches!(
            rustix::process::wait(rustix::process::WaitOptions::empty()),
            Err(rustix::io::Errno::CHILD)
        ) {}
    });
    assert_eq!(
        output(&peer).await,
        [
            "ready",
            "300 threads",
            "3000 signals",
            "clone: status 0x300",
            "done"
        ]
    );
}

#[test]
fn a_wait_for_any_child_in_the_test_freezes_no_peer() {
    run(&mut driven!("beside_a_wait_for_any_child")).passed();
}

#[tokio::test]
#[ignore = "run by `a_test_that_forbids_tracing_later_freezes_no_peer`"]
async fn after_tracing_is_forbidden() {
    use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, apply_filter_all_threads};
    let peer = traced(&["threads 10".to_owned()]).await;
    let (rules, refuse) = (
        [(libc::SYS_ptrace, Vec::new())].into(),
        SeccompAction::Errno(libc::EPERM.unsigned_abs()),
    );
    let filter = SeccompFilter::new(
        rules,
        SeccompAction::Allow,
        refuse,
        std::env::consts::ARCH.try_into().unwrap(),
    );
    apply_filter_all_threads(&BpfProgram::try_from(filter.unwrap()).unwrap()).unwrap();
    assert_eq!(output(&peer).await, ["ready", "10 threads", "done"]);
}

#[test]
fn a_test_that_forbids_tracing_later_freezes_no_peer() {
    run(&mut driven!("after_tracing_is_forbidden")).passed();
}
