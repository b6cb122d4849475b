//! Descriptors, directories and System V objects.

use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;

use peer::prelude::*;

use crate::child::{self, is_portable};

/// A descriptor number that no process of this suite reaches by itself.
const STRAY: i32 = 200;

fn has_stray_descriptor() -> bool {
    // SAFETY: `F_GETFD` accepts any number.
    unsafe { libc::fcntl(STRAY, libc::F_GETFD) >= 0 }
}

#[peer::shared]
fn host_has_stray_descriptor() -> bool {
    has_stray_descriptor()
}

#[test]
#[ignore = "runs for another test"]
fn with_a_stray_descriptor() {
    assert!(has_stray_descriptor());
    assert_eq!(host_has_stray_descriptor(), !is_portable());
}

#[test]
fn a_portable_host_inherits_only_three_descriptors() {
    let mut command = child::command("resources::with_a_stray_descriptor");
    // SAFETY: `dup2` is async-signal-safe.
    unsafe {
        command.pre_exec(|| {
            libc::dup2(libc::STDIN_FILENO, STRAY);
            Ok(())
        });
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[peer_test]
async fn the_directory_of_a_peer_has_room_for_a_socket_whatever_the_lengths_of_the_names()
-> peer::Result {
    let longest = if is_portable() { 103 } else { 107 };
    for length in 0..20 {
        let name = format!("{:x}{}", std::process::id(), "q".repeat(length));
        let peer = ct_peer!({ name: name, program: "cat" }).await?;
        let socket = peer.priv_dir()?.join("s".repeat(20));
        assert!(socket.as_os_str().len() <= longest, "{socket:?}");
        UnixListener::bind(socket)?;
    }
    Ok(())
}

/// PostgreSQL counts the last semaphore of each set up to this value.
const MARK: i16 = 537;

#[remote]
fn create_segment() -> i32 {
    // SAFETY: the call takes numbers.
    let id = unsafe { libc::shmget(libc::IPC_PRIVATE, 56, libc::IPC_CREAT | 0o600) };
    assert!(id >= 0);
    id
}

#[remote]
fn create_semaphores(last_value: i16) -> i32 {
    let mut raise = libc::sembuf {
        sem_num: 16,
        sem_op: last_value,
        sem_flg: 0,
    };
    // SAFETY: `semop` reads one operation.
    unsafe {
        let id = libc::semget(libc::IPC_PRIVATE, 17, libc::IPC_CREAT | 0o600);
        assert_eq!(libc::semop(id, &raw mut raise, 1), 0);
        id
    }
}

#[peer_test(nodes = 1)]
#[ignore = "runs for another test"]
async fn with_a_killed_creator(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    println!("\nsegment {}", node.call(create_segment, ()).await?);
    println!("segment {}", create_segment());
    println!("set {}", node.call(create_semaphores, (MARK,)).await?);
    println!("set {}", node.call(create_semaphores, (1,)).await?);
    println!("set {}", create_semaphores(MARK));
    Ok(node.kill().await?)
}

#[test]
fn only_the_segments_and_the_marked_semaphores_of_peers_are_removed() {
    let mut command = child::command("resources::with_a_killed_creator");
    let output = command.arg("--nocapture").output().unwrap();

    // The removal of an object succeeds only if the run has left it.
    let mut was_left = Vec::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        // SAFETY: `IPC_RMID` reads no further argument.
        let result = unsafe {
            match line.split_once(' ') {
                Some(("segment", id)) => {
                    libc::shmctl(id.parse().unwrap(), libc::IPC_RMID, std::ptr::null_mut())
                }
                Some(("set", id)) => libc::semctl(id.parse().unwrap(), 0, libc::IPC_RMID),
                _ => continue,
            }
        };
        was_left.push(result == 0);
    }

    let [
        segment_of_node,
        segment_of_test,
        marked_set_of_node,
        unmarked_set_of_node,
        marked_set_of_test,
    ] = was_left[..]
    else {
        panic!("the run has not printed five objects: {output:?}");
    };
    assert!(!segment_of_node, "{output:?}");
    assert!(segment_of_test, "{output:?}");
    assert!(!marked_set_of_node, "{output:?}");
    assert!(unmarked_set_of_node, "{output:?}");
    assert!(marked_set_of_test, "{output:?}");
}
