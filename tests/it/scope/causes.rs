//! Crashes and panics that the test did not cause. They head the report of a test that fails, and
//! fail a test that did not notice them.
//!
//! The inner tests run in processes of their own, which print the reports.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use peer::prelude::*;
use serde_json::Value;
use support::outcomes::{ANY, failed_summary, lines_like};
use support::*;

/// How a server ends in the middle of a request, with its exit reason and its last words.
const ENDS: [(&str, Option<Reason>, &str); 5] = [
    ("exit", Some(Reason::Exited(3)), "no space left on device"),
    ("leave", Some(Reason::Exited(0)), ""),
    ("abort", Some(Reason::Killed(6)), "no leader"),
    ("kill", Some(Reason::Killed(9)), ""),
    // The thread that panics is not the main thread, so the server keeps running.
    ("panic", None, "no leader"),
];

/// The line about the exit or the panic that came before the failure and heads its report, if there
/// is one.
fn earlier_event(summary: &Value) -> Option<&str> {
    summary["first_cause"]["summary"]
        .as_str()
        .filter(|_| summary["first_cause"]["at"].is_number())
}

#[track_caller]
fn is_headed_by(summary: &Value, parts: &[&str]) {
    says(
        earlier_event(summary).unwrap_or_else(|| panic!("{}", summary["cause"])),
        parts,
    );
}

/// Accepts one connection, reads a request, and ends.
#[expect(clippy::disallowed_methods, reason = "some servers end like this")]
fn serve_once(listener: &TcpListener, end: &str) {
    let (mut client, _) = listener.accept().unwrap();
    client.read_exact(&mut [0; 4]).unwrap();
    match end {
        "exit" => {
            eprintln!("no space left on device");
            std::process::exit(3);
        }
        "leave" => std::process::exit(0),
        "abort" => {
            // A panic during another panic aborts the process.
            struct Panics;
            impl Drop for Panics {
                fn drop(&mut self) {
                    panic!("no quorum");
                }
            }
            let _panics = Panics;
            panic!("no leader");
        }
        "panic" => panic!("no leader"),
        "late" => {
            // The process ends only when a second client has come.
            drop(std::thread::spawn(|| panic!("no leader")).join());
            drop(client);
            let _second = listener.accept();
            std::process::exit(101);
        }
        _ => kill_yourself(),
    }
}

/// Starts a server in this node, and returns its port.
#[remote]
fn serve(end: String) -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || serve_once(&listener, &end));
    port
}

/// A server that is not a node.
#[test]
#[ignore = "run by `a_server_that_ends_during_a_request_heads_the_report`"]
fn driven_server() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, driver_port())).unwrap();
    println!("listening");
    serve_once(&listener, &variable("PEER_TEST_END"));
}

async fn request(port: u16) -> peer::Result {
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    server.write_all(b"get\n")?;
    server.read_exact(&mut [0; 2])?;
    Ok(())
}

#[peer_test(nodes = 2)]
#[ignore = "fails; run by `a_server_that_ends_during_a_request_heads_the_report`"]
async fn driven_request(nodes: Nodes) -> peer::Result {
    let port = nodes[1].call(serve, (variable("PEER_TEST_END"),)).await?;
    request(port).await
}

#[peer_test(nodes = 2, connection = "tcp")]
#[ignore = "fails; run by `a_server_that_ends_during_a_request_heads_the_report`"]
async fn driven_request_tcp(nodes: Nodes) -> peer::Result {
    let port = nodes[1].call(serve, (variable("PEER_TEST_END"),)).await?;
    request(port).await
}

#[peer_test]
#[ignore = "fails; run by `a_server_that_ends_during_a_request_heads_the_report`"]
async fn driven_request_to_a_program() -> peer::Result {
    request(program(PeerDown::Stop).await?).await
}

#[peer_test]
#[ignore = "fails; run by `the_exit_reason_comes_before_a_broken_link`"]
async fn driven_request_to_a_linked_program() -> peer::Result {
    request(program(PeerDown::Crash).await?).await
}

#[peer_test]
#[ignore = "fails; run by `a_panic_heads_the_report_if_its_process_ends_after_the_failure`"]
async fn driven_request_before_the_exit() -> peer::Result {
    let port = program(PeerDown::Stop).await?;
    let result = request(port).await;
    TcpStream::connect((Ipv4Addr::LOCALHOST, port))?.read_to_end(&mut Vec::new())?;
    result
}

#[test]
fn a_panic_heads_the_report_if_its_process_ends_after_the_failure() {
    is_headed_by(
        &failed_summary(driven!("driven_request_before_the_exit").env("PEER_TEST_END", "late")),
        &["no leader"],
    );
}

/// Starts a server that is not a node, and returns its port.
async fn program(peer_down: PeerDown) -> peer::Result<u16> {
    let port = peer::free_port()?;
    ct_peer!({
        program: std::env::current_exe()?,
        args: ["--ignored", "--exact", "--nocapture", "scope::causes::driven_server"],
        env: [("PEER_TEST_PORT", port.to_string())],
        ready: Ready::Line("listening"),
        peer_down: peer_down,
    })
    .await?;
    Ok(port)
}

#[test]
fn a_server_that_ends_during_a_request_heads_the_report() {
    for test in [
        "driven_request",
        "driven_request_tcp",
        "driven_request_to_a_program",
    ] {
        for (end, reason, words) in ENDS {
            let summary = failed_summary(driven!(test).env("PEER_TEST_END", end));
            is_headed_by(
                &summary,
                &[
                    &reason.map(|reason| reason.to_string()).unwrap_or_default(),
                    words,
                ],
            );
            says(&summary["cause"], &["failed to fill whole buffer"]);
        }
    }
}

#[test]
fn the_exit_reason_comes_before_a_broken_link() {
    for (end, reason) in [
        (
            "exit",
            format!("{}: no space left on device", Reason::Exited(3)),
        ),
        ("kill", Reason::Killed(9).to_string()),
    ] {
        let summary =
            failed_summary(driven!("driven_request_to_a_linked_program").env("PEER_TEST_END", end));
        // The report may name the broken link or the failed request. The exit reason comes first in
        // both cases.
        says(&summary["cause"], &[&reason]);
    }
}

/// A linked peer crashes, and the test passes without noticing it.
#[peer_test(nodes = 3)]
#[ignore = "run by `an_unnoticed_crash_fails_a_test_that_passes`"]
async fn driven_masked(nodes: Nodes) -> peer::Result {
    masks(&nodes).await
}

#[peer_test(nodes = 3, crashes = "report")]
#[ignore = "run by `an_unnoticed_crash_fails_a_test_that_passes`"]
async fn driven_masked_report(nodes: Nodes) -> peer::Result {
    masks(&nodes).await
}

#[peer_test(nodes = 3, crashes = "ignore")]
#[ignore = "run by `an_unnoticed_crash_fails_a_test_that_passes`"]
async fn driven_masked_ignore(nodes: Nodes) -> peer::Result {
    masks(&nodes).await
}

/// A node crashes, and the others mask it.
async fn masks(nodes: &Nodes) -> peer::Result {
    nodes[1].cast(kill_yourself, ());
    // Asks the kernel and not the peer, so that the crash stays unnoticed.
    until("the end of a node", async || {
        is_gone(nodes[1].os_pid().unwrap())
    })
    .await;
    assert_eq!(nodes[0].call(sum, (vec![1, 2],)).await?, 3);
    Ok(())
}

/// A test does not notice a crash if it starts another peer, or formats the handle of the crashed
/// one.
#[peer_test]
#[ignore = "run by `an_unnoticed_crash_fails_a_test_that_passes`"]
async fn driven_overlooked() -> peer::Result {
    let crashed = ct_peer!().await?;
    crashed.cast(kill_yourself, ());
    until("the end of a node", async || {
        is_gone(crashed.os_pid().unwrap())
    })
    .await;
    ct_peer!().await?;
    assert!(format!("{crashed:?}").contains("driven_overlooked"));
    Ok(())
}

/// The peer is killed while it boots, and the test does not wait for its boot.
#[peer_test]
#[ignore = "run by `an_unnoticed_crash_fails_a_test_that_passes`"]
async fn driven_unawaited() -> peer::Result {
    let options = StartOptions::new()
        .exec(("sh", ["-c", "kill -9 $$"]))
        .wait_boot(WaitBoot::No);
    let crashed = peer::start_link(options).await?;
    until("the end of a process", async || {
        is_gone(crashed.os_pid().unwrap())
    })
    .await;
    Ok(())
}

#[peer_test(nodes = 1)]
#[ignore = "run by `an_unnoticed_crash_fails_a_test_that_passes`"]
async fn driven_restarted(nodes: Nodes) -> peer::Result {
    nodes[0].cast(kill_yourself, ());
    until("the end of a node", async || {
        is_gone(nodes[0].os_pid().unwrap())
    })
    .await;
    nodes[0].restart().await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by `an_unnoticed_crash_fails_a_test_that_passes`"]
async fn driven_masked_with_policy() -> peer::Result {
    let nodes: Vec<Peer> = vec![ct_peer!({ peer_down: PeerDown::Stop }).await?];
    nodes[0].cast(kill_yourself, ());
    until("the end of a node", async || {
        is_gone(nodes[0].os_pid().unwrap())
    })
    .await;
    Ok(())
}

/// The node crashes at the last moment: its process is already ending when the scope ends.
#[peer_test(nodes = 1)]
#[ignore = "run by `an_unnoticed_crash_fails_a_test_that_passes`"]
async fn driven_last_moment(nodes: Nodes) -> peer::Result {
    let pid = nodes[0].os_pid().unwrap();
    signal("KILL", pid);
    until("the beginning of its end", async || is_ending(pid)).await;
    Ok(())
}

/// Whether the kernel has begun to end a process, or has ended it.
fn is_ending(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // The flags are the seventh field after the name, and 4 is `PF_EXITING`.
    let flags = stat
        .rsplit_once(')')
        .and_then(|(_, fields)| fields.split_whitespace().nth(6)?.parse::<u32>().ok());
    flags.is_none_or(|flags| flags & 4 != 0)
}

#[test]
fn an_unnoticed_crash_fails_a_test_that_passes() {
    let crashed = &format!("` {}: {}", wording::WENT_DOWN, Reason::Killed(9));
    for test in [
        "driven_masked",
        "driven_last_moment",
        "driven_overlooked",
        "driven_unawaited",
        "driven_restarted",
    ] {
        let ran = run(&mut driven!(test)).failed();
        ran.says(&[
            "passed, but a node crashed unnoticed:\n",
            crashed,
            "await the peer's `gone()`",
        ]);
    }
    run(&mut driven!("driven_masked_report")).passed().says(&[
        "[peer] `scope::causes::driven_masked_report`: warning (crash): `",
        crashed,
    ]);
    run(&mut driven!("driven_masked_with_policy"))
        .passed()
        .says(&[crashed]);
    assert!(
        !run(&mut driven!("driven_masked_ignore"))
            .passed()
            .text()
            .contains(crashed)
    );
}

#[remote]
fn fail_to_stop(way: String) {
    peer::node::on_stop(move || match way.as_str() {
        "panic" => panic!("cannot flush"),
        _ => loop {
            std::thread::park();
        },
    });
}

async fn stopped(way: &str, shutdown: Shutdown) -> peer::Result<Peer> {
    let peer = if way == "program" {
        let script = "trap 'echo cannot flush; exit 9' TERM; echo up; while :; do sleep 0.1; done";
        ct_peer!({ program: ("sh", ["-c", script]), ready: Ready::Line("up"), shutdown: shutdown })
            .await?
    } else {
        let node = ct_peer!({ shutdown: shutdown }).await?;
        node.call(fail_to_stop, (way.to_owned(),)).await?;
        node
    };
    peer.stop().await?;
    Ok(peer)
}

#[peer_test]
#[ignore = "run by `a_graceful_stop_that_fails_is_a_crash`"]
async fn driven_failed_stop() -> peer::Result {
    let within = if variable("PEER_TEST_END") == "hang" {
        Duration::from_secs(1)
    } else {
        DEADLINE
    };
    stopped(&variable("PEER_TEST_END"), Shutdown::Graceful(within)).await?;
    Ok(())
}

#[test]
fn a_graceful_stop_that_fails_is_a_crash() {
    for (way, end) in [
        (
            "panic",
            format!("{}: {ANY}tests/it/scope/causes.rs", Reason::Exited(101)),
        ),
        ("hang", format!("{}: it hung for 1s", Reason::Killed(9))),
        ("program", format!("{}: cannot flush", Reason::Exited(9))),
    ] {
        let summary = failed_summary(driven!("driven_failed_stop").env("PEER_TEST_END", way));
        let cause = summary["cause"].as_str().unwrap();
        assert_eq!(summary["verdict"], "crashed", "{cause}");
        assert_eq!(
            lines_like(cause, format!("{}: {end}", wording::FAILED_STOP)),
            1,
            "{cause}"
        );
        assert_eq!(
            cause.contains("hung while stopping"),
            way == "hang",
            "{cause}"
        );
        assert!(!cause.contains("`gone()`"), "{cause}");
    }
}

#[peer_test]
async fn a_failed_stop_is_no_crash_if_the_test_expects_it() -> peer::Result {
    for way in ["panic", "program"] {
        let status = stopped(way, Shutdown::Graceful(DEADLINE))
            .await?
            .exit_status();
        assert!(
            status.is_some_and(|status| !status.success()),
            "{way}: {status:?}"
        );
    }
    // These policies promise no order.
    stopped("panic", Shutdown::Halt).await?;
    stopped("program", Shutdown::Signal(Signal::Term, DEADLINE)).await?;
    Ok(())
}

/// Some tools fail as their tests expect, and one succeeds.
#[peer_test]
async fn a_tool_may_have_any_status_if_its_output_is_read() -> peer::Result {
    let tool =
        |script: &'static str| ct_peer!({ program: ("sh", ["-c", script]), input: Input::Fed });
    for _ in 0..10 {
        tool("echo unknown flag; exit 2")
            .await?
            .wait_for_line("unknown flag")
            .await?;
        tool("cat; exit 3").await?.end_input()?;
        tool("exit 0").await?;
    }
    Ok(())
}

/// All ways to end a node on purpose, and all ways to notice that a node has ended.
#[peer_test]
async fn no_test_is_accused_that_ended_its_nodes_itself() -> peer::Result {
    let exit = || async { ct_peer!(()).await };
    let [
        stopped,
        killed,
        restarted,
        crashed,
        looked_at,
        waited_for,
        refused,
    ] = [
        exit().await?,
        exit().await?,
        exit().await?,
        exit().await?,
        exit().await?,
        exit().await?,
        exit().await?,
    ];
    stopped.stop().await?;
    killed.kill().await?;
    restarted.kill().await?;
    restarted.restart().await?;
    restarted.restart().await?;
    assert!(
        crashed
            .call(kill_yourself, ())
            .await
            .unwrap_err()
            .is_noconnection()
    );
    looked_at.cast(kill_yourself, ());
    until("the state of a node", async || {
        matches!(looked_at.state(), PeerState::Down(_))
    })
    .await;
    waited_for.cast(kill_yourself, ());
    assert_eq!(waited_for.gone().await, Reason::Killed(9));
    refused.cast(kill_yourself, ());
    until("an error", async || {
        refused.call(sum, (vec![1],)).await.is_err()
    })
    .await;
    Ok(())
}

#[remote]
fn compact() {
    panic!("compaction failed");
}

#[remote]
async fn compact_in_a_task() {
    // The task panics. Its result is dropped, so that no caller learns of the panic.
    let _ = tokio::spawn(async { compact() }).await;
}

#[peer_test(nodes = 2)]
#[ignore = "fails; run by `a_panic_in_the_background_heads_the_report`"]
async fn driven_background(nodes: Nodes) -> peer::Result {
    match variable("PEER_TEST_END").as_str() {
        "cast" => nodes[1].cast(compact, ()),
        "task" => nodes[1].call(compact_in_a_task, ()).await?,
        // The test expects this panic.
        _ => assert!(nodes[1].call(compact, ()).await.unwrap_err().is_panic()),
    }
    printed(&nodes[1], "compaction failed").await;
    assert_eq!(nodes[0].call(sum, (vec![1, 2],)).await?, 4, "no quorum");
    Ok(())
}

#[test]
fn a_panic_in_the_background_heads_the_report() {
    let report = |end: &str, backtrace: &str| {
        failed_summary(
            driven!("driven_background")
                .env("PEER_TEST_END", end)
                .env("RUST_BACKTRACE", backtrace),
        )
    };
    for backtrace in ["0", "1"] {
        for end in ["cast", "task"] {
            let summary = report(end, backtrace);
            is_headed_by(
                &summary,
                &["tests/it/scope/causes.rs:", "compaction failed"],
            );
            says(&summary["first_cause"]["text"], &["`nodes[1]`"]);
        }
        assert_eq!(earlier_event(&report("call", backtrace)), None);
    }
}

#[peer_test(nodes = 2)]
#[ignore = "run by `a_panic_in_the_background_is_reported_even_if_the_test_passes`"]
async fn driven_background_passes(nodes: Nodes) -> peer::Result {
    nodes[1].call(compact_in_a_task, ()).await?;
    // The test receives this panic.
    assert!(nodes[0].call(give_up, ()).await.unwrap_err().is_panic());
    printed(&nodes[1], "compaction failed").await;
    Ok(())
}

#[remote]
fn give_up() {
    panic!("no quorum");
}

#[test]
fn a_panic_in_the_background_is_reported_even_if_the_test_passes() {
    let ran = run(&mut driven!("driven_background_passes")).passed();
    let warning = format!(
        "[peer] \
         `scope::causes::driven_background_passes`{ANY}tests/it/scope/causes.rs:{ANY}compaction"
    );
    assert_eq!(lines_like(&ran.text(), warning), 1, "{}", ran.text());
    assert_eq!(
        ran.text().matches("[peer] `scope::").count(),
        1,
        "{}",
        ran.text()
    );
}

/// Starts a server that panics when its client disconnects, and returns its port.
#[remote]
fn serve_for_ever() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        let (mut client, _) = listener.accept().unwrap();
        client
            .read_exact(&mut [0])
            .expect("the client stays connected");
    });
    port
}

#[peer_test(nodes = 1)]
#[ignore = "fails; run by `a_consequence_of_a_failure_is_not_its_cause`"]
async fn driven_client(nodes: Nodes) -> peer::Result {
    let port = nodes[0].call(serve_for_ever, ()).await?;
    let _client = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    if variable("PEER_TEST_END") == "panic" {
        panic!("no quorum");
    }
    Err("no quorum")?
}

#[test]
fn a_consequence_of_a_failure_is_not_its_cause() {
    for end in ["panic", "error"].repeat(5) {
        let summary = failed_summary(driven!("driven_client").env("PEER_TEST_END", end));
        assert_eq!(earlier_event(&summary), None);
        says(&summary["cause"], &["no quorum"]);
    }
}

#[peer_group]
mod with_a_late_keeper {
    use super::*;

    /// Pauses its keeper for two seconds and crashes. So the origin learns the exit status late, as
    /// on a busy machine.
    const SERVER: &str = "read _; kill -STOP $PPID; (sleep 2; kill -CONT $PPID) & kill -SEGV $$";

    #[init_per_group]
    async fn start() -> peer::Result<Peer> {
        Ok(ct_peer!({ program: ("sh", ["-c", SERVER]), input: peer::Input::Fed }).await?)
    }

    #[peer_test]
    #[ignore = "run by `the_crash_of_a_groups_server_heads_the_report_even_if_its_status_is_late`"]
    async fn driven_request(server: &Peer) -> peer::Result {
        let pid = server.os_pid().unwrap();
        server.input("\n")?;
        ended(pid).await;
        Err("no reply".into())
    }
}

#[test]
fn the_crash_of_a_groups_server_heads_the_report_even_if_its_status_is_late() {
    let folder = Folder::new();
    run(&mut dumps::dumping(
        driven!("with_a_late_keeper::driven_request"),
        &folder,
    ))
    .failed();
    let [(_, summary), _of_the_hook] = dumps::bundles(&folder);
    says(&summary["name"], &["driven_request"]);
    is_headed_by(&summary, &[&Reason::Killed(11).to_string()]);
}
