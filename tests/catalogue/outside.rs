//! Nodes and programs that something else ends or stops.

use std::time::Duration;

use peer::prelude::*;
use rustix::process::{Resource, Rlimit, setrlimit};
use support::{signal, until};

async fn wait_for_commit() -> peer::Result {
    peer::eventually(Duration::from_millis(500), async || Err::<(), _>("2 of 3 have it")).await?;
    Ok(())
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn killed_from_outside(nodes: Nodes) -> peer::Result {
    signal("KILL", nodes[1].os_pid().unwrap());
    wait_for_commit().await
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn sigterm_from_outside(nodes: Nodes) -> peer::Result {
    signal("TERM", nodes[1].os_pid().unwrap());
    wait_for_commit().await
}

#[remote]
fn count() -> usize {
    3
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn stopped_from_outside(nodes: Nodes) -> peer::Result {
    let pid = nodes[1].os_pid().unwrap();
    signal("STOP", pid);
    // The node answers calls until one of its threads has received the signal and stopped the others.
    let status = || std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    until("the node to stop", async || status().contains("State:\tT")).await;
    nodes[1].call(count, ()).timeout(Duration::from_secs(1)).await?;
    Ok(())
}

#[remote]
fn load_all() -> usize {
    setrlimit(Resource::As, Rlimit { current: Some(1 << 30), maximum: Some(1 << 30) }).unwrap();
    vec![1_u8; 4 << 30].len() // <- ulimit_v
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn ulimit_v(nodes: Nodes) -> peer::Result {
    nodes[1].call(load_all, ()).await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn program_dies() -> peer::Result {
    let script = "echo up; sleep 0.1; echo 'Bad file format reading the append only file' >&2; exit 1";
    ct_peer!({ program: ("sh", ["-c", script]), ready: Ready::Line("up") }).await?;
    wait_for_commit().await
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn name_clash() -> peer::Result {
    let name = peer::random_name("kv");
    ct_peer!({ name: name.clone() }).await?;
    ct_peer!({ name: name }).await?; // <- name_clash
    Ok(())
}
