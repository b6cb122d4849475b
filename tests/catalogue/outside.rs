//! Nodes and programs that something else ends or stops.

use peer::prelude::*;
use rustix::process::{Resource, Rlimit, setrlimit};
use support::{signal, until};

use crate::waits::{HOPELESS, time_out_after_end};

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn killed_from_outside(nodes: Nodes) -> peer::Result {
    let pid = nodes[1].os_pid().unwrap();
    signal("KILL", pid);
    time_out_after_end(pid).await
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn sigterm_from_outside(nodes: Nodes) -> peer::Result {
    let pid = nodes[1].os_pid().unwrap();
    signal("TERM", pid);
    time_out_after_end(pid).await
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
    // The node answers calls until one of its threads has received the signal and stopped the
    // others.
    let status = || std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    until("the node to stop", async || status().contains("State:\tT")).await;
    nodes[1].call(count, ()).timeout(HOPELESS).await?;
    Ok(())
}

#[remote]
fn load_all() -> usize {
    setrlimit(
        Resource::As,
        Rlimit {
            current: Some(1 << 30),
            maximum: Some(1 << 30),
        },
    )
    .unwrap();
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
    crate::crashes::ends_when_ready(
        "echo 'Bad file format reading the append only file' >&2; exit 1",
    )
    .await
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn name_clash() -> peer::Result {
    let name = peer::random_name("kv");
    ct_peer!({ name: name.clone() }).await?;
    ct_peer!({ name: name }).await?; // <- name_clash
    Ok(())
}
