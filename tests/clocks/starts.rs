//! No process misses its clock, whatever happens during its start.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::SystemTime;

use peer::prelude::*;
use support::{driven, refused, run, says};

use crate::subject::{HOUR, answer, hours_ahead, millis, start};

const DATE: &str = "date '+= %s'";

async fn shell(script: &str) -> Peer {
    start(StartOptions::new().program("sh").args(["-c", script])).await
}

async fn assert_ahead(peer: &Peer) {
    assert!(answer(peer).await[0] > millis(SystemTime::now() + HOUR / 2) / 1000);
}

#[peer_test(strict, weight = 4, timetrap = "10m")]
async fn many_starts_under_load() -> peer::Result {
    let starts: usize = std::env::var("CLOCK_STARTS").map_or(Ok(100), |starts| starts.parse())?;
    let _load = [
        shell("while :; do :; done").await,
        shell("while :; do :; done").await,
    ];
    let restarts = async |trace: &str| {
        let node = ct_peer!({ clock: true, env: [("PEER_TRACE", trace)] }).await?;
        node.clock().advance(HOUR).await?;
        for _ in 0..starts.div_ceil(4) {
            node.kill().await?;
            node.restart().await?;
            assert_eq!(hours_ahead(&node).await, 1);
            let status =
                std::fs::read_to_string(format!("/proc/{}/status", node.os_pid().unwrap()))?;
            assert_eq!(status.contains("TracerPid:\t0"), trace == "0");
        }
        peer::Result::Ok(node.clock().heal().await?)
    };
    tokio::try_join!(restarts("0"), restarts("0"), restarts("1"), restarts("1")).map(drop)
}

/// Pauses the peer again and again, and finally kills it, while it executes programs.
async fn disturb_execs(rounds: usize) -> peer::Result {
    let peer = shell(&format!(
        "read _; for _ in 1 2 3 4; do (while env -i {DATE}; do :; done; echo = 0) & done; wait"
    ))
    .await;
    peer.clock().advance(HOUR).await?;
    for _ in 0..rounds {
        peer.input("\n")?;
        for _ in 0..10 {
            assert_ahead(&peer).await;
            peer.pause().await?;
            peer.resume().await?;
        }
        peer.kill().await?;
        peer.restart().await?;
    }
    Ok(peer.clock().heal().await?)
}

#[peer_test(strict, weight = 4, timetrap = "5m")]
async fn pauses_and_kills_during_execs() -> peer::Result {
    disturb_execs(10).await
}

#[peer_test(nodes = 1, strict)]
#[ignore = "another test runs it"]
async fn beside_a_wait_for_any_child(_nodes: Nodes) -> peer::Result {
    std::thread::spawn(|| {
        while !matches!(
            rustix::process::wait(rustix::process::WaitOptions::empty()),
            Err(rustix::io::Errno::CHILD)
        ) {}
    });
    disturb_execs(2).await
}

#[peer_test]
async fn a_wait_for_any_child_in_the_test_loses_no_clock() {
    run(&mut driven!("beside_a_wait_for_any_child")).passed();
}

#[peer_test]
#[ignore = "another test runs it"]
async fn executes_date() {
    std::io::stdin().lines().next();
    assert!(
        Command::new("sh")
            .args(["-c", &format!("echo; {DATE}")])
            .status()
            .unwrap()
            .success()
    );
    panic!(
        "{}",
        Command::new("sh")
            .args(["-c", &format!("{DATE}; exec cat")])
            .exec()
    );
}

#[peer_test(strict)]
async fn a_traced_server_passes_its_clock_on_from_any_thread() -> peer::Result {
    let tests = StartOptions::new()
        .program(std::env::current_exe()?)
        .env([("PEER_TRACE", "1"), ("IS_SERVER", "1")]);
    let server = start(tests.args(["--ignored", "--nocapture", "executes_date"])).await;
    server.clock().advance(HOUR).await?;
    server.input("\n")?;
    assert_ahead(&server).await;
    assert_ahead(&server).await;
    Ok(server.kill().await?)
}

#[peer_test(strict, timetrap = "5m")]
async fn the_end_of_a_job_does_not_interrupt_the_exec_of_its_shell() {
    let script = "n=0; while [ $n -lt 300 ] && /bin/sh -c ': & : & : & exec /bin/true'; do n=$((n \
                  + 1)); echo; done";
    assert_eq!(
        answer(&shell(&format!("{script}; echo = $n; read _")).await).await,
        [300]
    );
}

#[peer_test(strict)]
async fn a_missing_program_has_its_usual_error() {
    says(
        ct_peer!({ clock: true, program: "/no/such/program" })
            .await
            .unwrap_err(),
        &["No such file"],
    );
}

#[peer_test]
#[ignore = "another test runs it"]
async fn without_ptrace() {
    use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, apply_filter_all_threads};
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
    for program in ["sh", "/bin/sh"] {
        let error = refused(ct_peer!({ clock: true, program: program })).await;
        assert!(error.is_bad_option(), "{error}");
        says(error, &["`clock: true`", "the kernel refuses `ptrace`"]);
    }
}

#[peer_test]
async fn a_machine_that_forbids_tracing_refuses_the_option() {
    run(driven!("without_ptrace").env("PEER_STRICT", "1")).passed();
}
