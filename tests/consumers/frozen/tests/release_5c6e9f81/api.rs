//! `run`, `cluster`, `at_end`, `test_name`, and the new start options.

use std::future::Future;
use std::path::Path;
use std::process::Command;

use peer::prelude::*;
use peer::{Error, Member, Warning};

use crate::support::{is_mode, mark, run, shell, FAILED, IDLE, LONG};

#[peer_test(strict)]
async fn a_tool_returns_its_output_or_its_status() -> peer::Result {
    let output: String = peer::run(Command::new("sh").args(["-c", "echo out; echo err >&2"])).await?;
    assert_eq!(output, "out\n");

    let error = peer::run(Command::new("false")).await.unwrap_err();
    assert_eq!(error.down_reason(), Some(&Reason::Exited(1)));
    Ok(())
}

#[peer_test(weight = 2)]
async fn the_members_of_a_cluster_know_each_other() -> peer::Result {
    let options = |member: &Member| {
        let other = member.all().find(|other| other.rank() != member.rank()).ok_or("no other member")?;
        Ok(shell(&format!("echo {}", other.port("raft"))))
    };
    let nodes: Nodes = peer::cluster(2, ["raft"], options).await?;

    assert_eq!(nodes[0].output()[0].to_string(), nodes[1].port("raft").to_string());
    assert_eq!(nodes[1].output()[0].to_string(), nodes[0].port("raft").to_string());
    Ok(())
}

#[peer_test]
async fn a_peer_keeps_its_temporary_directory_over_a_restart() -> peer::Result {
    let script = r#"echo "$TMPDIR"; exec sleep 1000"#;
    let server = ct_peer!({ program: ("sh", ["-c", script]), own_tmp: true }).await?;
    let directory = server.next_line().timeout(LONG).await?.to_string();
    assert_eq!(std::fs::read_dir(&directory)?.count(), 0);

    let file = Path::new(&directory).join("kept");
    std::fs::write(&file, "")?;
    server.restart().await?;
    assert!(file.exists());
    Ok(())
}

#[peer_test]
async fn the_option_user_takes_the_number_of_the_own_user() -> peer::Result {
    let options = StartOptions::new().program(("id", ["-u"]));
    let own_user = peer::run(options.clone()).await?;

    assert_eq!(peer::run(options.user(own_user.trim())).await?, own_user);
    Ok(())
}

#[peer_test(allow = ["clock"])]
fn the_new_kind_of_warning_keeps_its_name() {
    assert_eq!(Warning::Clock.to_string(), "clock");
}

#[peer_test]
#[ignore = "other tests run it"]
fn input() {
    peer::at_end(|has_passed: bool| mark(&format!("older {has_passed}")));
    peer::at_end(|has_passed| mark(&format!("newer {has_passed}")));
    mark(&peer::test_name());

    assert!(!is_mode("fail"), "on purpose");
}

#[peer_test]
fn cleanups_get_the_verdict_and_run_newest_first() {
    let passed = run("api::input", &[], 0);
    assert_eq!(passed.marks(), ["api::input", "newer true", "older true"]);

    let failed = run("api::input", &[("MODE", "fail")], FAILED);
    assert_eq!(failed.marks(), ["api::input", "newer false", "older false"]);
}

fn _a_tool_can_be_spawned() -> impl Future<Output = Result<String, Error>> + Send + 'static {
    peer::run(StartOptions::new().program("true").own_tmp(true).user(65534))
}

fn _a_cluster_can_be_spawned() -> impl Future<Output = Result<Nodes, Error>> + Send + 'static {
    peer::cluster(3_usize, vec!["raft", "http"], |_| Ok(peer::test_options()))
}

async fn _another_user() -> Result<Peer, Error> {
    ct_peer!({ program: IDLE, user: "nobody", own_dir: true }).await
}
