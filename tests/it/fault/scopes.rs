//! The end of a test undoes the faults of its peers, whatever ends the test.

use std::sync::OnceLock;
use std::thread;

use super::*;

#[remote]
fn hold_line(port: u16) {
    hold(port);
}

fn driver_port() -> u16 {
    let port = std::env::var("PEER_TEST_PORT");
    port.unwrap_or_else(|_| panic!("PEER_TEST_PORT is not set: this test is run by another one"))
        .parse()
        .unwrap()
}

/// A peer that ends with the test that started it, and one that outlives the test.
static LEFT: OnceLock<(Peer, Peer)> = OnceLock::new();

#[peer_test]
#[ignore = "run by `a_failing_test_leaves_nothing_paused`"]
async fn driven_a_fails_with_paused_peers() -> peer::Result {
    let (linked, unlinked) = (ct_peer!().await?, peer::start(()).await?);
    linked.call(hold_line, (driver_port(),)).await?;
    assert!(LEFT.set((linked.clone(), unlinked.clone())).is_ok());
    linked.pause().await?;
    unlinked.pause().await?;
    Err("no quorum")?
}

#[peer_test]
#[ignore = "run by `a_failing_test_leaves_nothing_paused`"]
async fn driven_b_looks_afterwards() -> peer::Result {
    let (linked, unlinked) = LEFT.get().unwrap();
    assert_eq!(linked.state(), PeerState::Down(Reason::ScopeEnded));
    assert!(!is_stopped(unlinked.os_pid().unwrap()));
    assert_eq!(unlinked.call(ping, ()).await?, 1);
    // The scope has ended, and restarts only the peers that have survived it.
    let pids = (linked.os_pid(), unlinked.os_pid());
    let error = linked.restart().await.unwrap_err();
    assert!(error.is_noscope(), "{error}");
    says(error, &["fault::scopes::driven_a_fails_with_paused_peers"]);
    assert_eq!(
        (linked.state(), linked.os_pid()),
        (PeerState::Down(Reason::ScopeEnded), pids.0)
    );
    unlinked.restart().await?;
    assert_ne!(unlinked.os_pid(), pids.1);
    assert_eq!(unlinked.call(ping, ()).await?, 1);
    println!("looked");
    Ok(())
}

#[test]
fn a_failing_test_leaves_nothing_paused() {
    let lifeline = Lifeline::new();
    let mut command = driven!("driven_a_fails_with_paused_peers");
    command
        .arg("fault::scopes::driven_b_looks_afterwards")
        .env("PEER_TEST_PORT", lifeline.port().to_string());
    let ran = thread::spawn(move || run(&mut command));
    lifeline.held().ended();
    let ran = within("the tests", move || ran.join()).unwrap().failed();
    ran.says(&[
        "running 2 tests",
        "no quorum",
        "): running, paused\n",
        "looked",
        "1 passed; 1 failed",
    ]);
}

/// A killed origin cannot resume its peers.
#[test]
fn a_killed_origin_leaves_nothing_paused() {
    let lifeline = Lifeline::new();
    let mut command = command(std::env::current_exe().unwrap());
    command.args([
        "--ignored",
        "--exact",
        "fault::scopes::driven_stays_with_paused_peers",
        "--nocapture",
    ]);
    let ran = thread::spawn({
        command.env("PEER_TEST_PORT", lifeline.port().to_string());
        move || run(&mut command)
    });
    let (peer, origin) = (lifeline.held(), lifeline.held());
    signal("KILL", origin.pid);
    origin.ended();
    peer.ended();
    let ran = within("the tests", move || ran.join()).unwrap();
    assert_ne!(ran.code, Some(0), "{}", ran.text());
}

#[peer_test]
#[ignore = "run by `a_killed_origin_leaves_nothing_paused`"]
async fn driven_stays_with_paused_peers() -> peer::Result {
    let peer = ct_peer!().await?;
    peer.call(hold_line, (driver_port(),)).await?;
    peer.pause().await?;
    hold(driver_port());
    std::future::pending().await
}

/// The test ends in the middle of restarts.
#[peer_test]
#[ignore = "run by `no_restart_outlives_its_scope`"]
async fn driven_ends_while_it_restarts() -> peer::Result {
    let port = driver_port();
    for wait_boot in [WaitBoot::No, WaitBoot::default()] {
        for connection in CONNECTIONS {
            let peer = ct_peer!({ connection: connection, wait_boot: wait_boot.clone() }).await?;
            tokio::spawn(async move {
                loop {
                    // The scope has ended, and refuses the restart.
                    if peer.restart().await.is_err_and(|error| error.is_noscope()) {
                        break;
                    }
                }
            });
        }
    }
    // Takes some time, so that the test ends while the loops above are restarting their peers.
    let beside = ct_peer!().await?;
    beside.call(hold_line, (port,)).await?;
    for _ in 0..5 {
        beside.restart().await?;
        beside.call(hold_line, (port,)).await?;
    }
    Ok(())
}

/// The pids of all living nodes of this run, found by an environment variable that they inherit.
fn nodes_alive() -> Vec<String> {
    let mark = format!("PEER_TEST_PORT={}", driver_port());
    let has = |pid: &str, file: &str, word: &str| {
        let bytes = std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
        bytes
            .split(|byte| *byte == 0)
            .any(|one| one == word.as_bytes())
    };
    let all = std::fs::read_dir("/proc")
        .unwrap()
        .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned());
    all.filter(|pid| has(pid, "environ", &mark) && has(pid, "cmdline", "--peer-node=1:self"))
        .collect()
}

#[peer_test(nodes = 1)]
#[ignore = "run by `no_restart_outlives_its_scope`"]
async fn driven_z_afterwards(nodes: Nodes) {
    assert_eq!(nodes_alive(), [nodes[0].os_pid().unwrap().to_string()]);
}

#[test]
fn no_restart_outlives_its_scope() {
    for _ in 0..5 {
        let lifeline = Lifeline::new();
        let mut command = driven!("driven_ends_while_it_restarts");
        command
            .arg("fault::scopes::driven_z_afterwards")
            .env("PEER_TEST_PORT", lifeline.port().to_string());
        let ran = run(&mut command).passed();
        ran.says(&["running 2 tests", "2 passed"]);
        lifeline.held().ended();
    }
}
