//! Processes that the peers of a test leave behind.

use std::process::Command;

use support::outcomes::{ANY, failed_summary, lines_like};

use super::*;

/// Starts a process that leaves its group and its session, and whose parent ends. Returns its pid.
#[remote]
fn daemonise() -> u32 {
    // The output ends when the process has left its session.
    let script = "setsid sh -c 'echo $$; exec sleep 1000 >/dev/null 2>&1' &";
    let output = Command::new("sh").args(["-c", script]).output().unwrap();
    String::from_utf8_lossy(&output.stdout)
        .trim()
        .parse()
        .unwrap()
}

async fn leaks() -> peer::Result {
    let peer = ct_peer!().await?;
    let pid = peer.call(daemonise, ()).await?;
    println!("daemon={pid}");
    peer.stop().await?;
    assert!(is_gone(pid));
    Ok(())
}

#[peer_test]
#[ignore = "run by `leaks_are_reported`"]
async fn driven_leak_is_reported() -> peer::Result {
    leaks().await
}

#[peer_test(leaks = "report")]
#[ignore = "run by `leaks_are_reported`"]
async fn driven_leak_is_reported_with_a_failure() -> peer::Result {
    leaks().await?;
    Err("no quorum")?
}

#[peer_test(leaks = "fail")]
#[ignore = "run by `leaks_are_reported`"]
async fn driven_leak_fails() -> peer::Result {
    leaks().await
}

#[peer_test(leaks = "fail")]
#[should_panic = "quorum"]
#[ignore = "run by `leaks_are_reported`"]
async fn driven_leak_fails_what_should_panic() {
    leaks().await.unwrap();
    panic!("no quorum");
}

/// A peer that still runs when the test ends is no leak. Neither is a child of a killed peer, which
/// could not end it.
#[peer_test(leaks = "fail")]
#[ignore = "run by `leaks_are_reported`"]
async fn driven_no_leak() -> peer::Result {
    let (_left, killed) = (ct_peer!().await?, ct_peer!().await?);
    killed.call(start_child, ()).await?;
    killed.kill().await?;
    Ok(())
}

/// A child that a peer has not ended is a leak, in any process group, and even if the peer runs
/// until the test ends.
#[peer_test(leaks = "fail")]
#[ignore = "run by `leaks_are_reported`"]
async fn driven_child_is_left() -> peer::Result {
    ct_peer!().await?.call(start_child, ()).await?;
    Ok(())
}

#[remote]
fn start_child() {
    let child = Command::new("sleep").arg("1000").spawn().unwrap();
    std::mem::forget(child);
}

/// Runs a test without `--nocapture`: its output is shown only if it fails.
fn captured(test: &str) -> Ran {
    run(command(std::env::current_exe().unwrap()).args([
        "--ignored",
        "--exact",
        &format!("fault::leaks::{test}"),
    ]))
}

#[track_caller]
fn lines(ran: &Ran) -> Vec<&str> {
    ran.stderr
        .lines()
        .filter(|line| line.starts_with("[peer] `fault::leaks::"))
        .collect()
}

#[test]
fn leaks_are_reported() {
    let ran = captured("driven_leak_is_reported").passed();
    let [line] = lines(&ran)[..] else {
        panic!("{}", ran.text())
    };
    says(
        line,
        &["driven_leak_is_reported`", "(leak): node: ", "`sleep 1000`"],
    );

    let ran = captured("driven_leak_is_reported_with_a_failure").failed();
    ran.says(&["no quorum"]);
    assert_ne!(
        lines_like(&ran.text(), format!("| [peer] {ANY}`sleep 1000`")),
        0,
        "{}",
        ran.text()
    );
    assert_eq!(lines(&ran).len(), 0, "{}", ran.text());

    let ran = captured("driven_leak_fails").failed();
    assert_eq!(lines(&ran).len(), 0, "{}", ran.text());

    for test in [
        "driven_leak_fails",
        "driven_leak_fails_what_should_panic",
        "driven_child_is_left",
    ] {
        let summary = failed_summary(&mut driven!(test));
        assert_eq!(summary["verdict"], "leaked", "{summary}");
        says(&summary["cause"], &["it-fault-leaks", "sleep 1000"]);
    }

    let ran = captured("driven_no_leak").passed();
    ran.says(&["1 passed"]);
    assert_eq!(lines(&ran).len(), 0, "{}", ran.text());
}

#[test]
fn a_leak_is_reported_once() {
    let ran = run(&mut driven!("driven_leak_is_reported")).passed();
    assert_eq!(lines(&ran).len(), 1, "{}", ran.text());
}
