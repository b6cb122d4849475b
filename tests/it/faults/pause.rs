//! A paused peer still exists, but does nothing.

use std::process::Command;
use std::time::Duration;

use peer::prelude::*;
use support::nodes::{is_stopped, never_return};
use support::*;
use tokio::task::JoinHandle;

use super::{assert_already_down, block_when_stopped, tell_when_stopped};

/// Starts a child in the process group of the node.
#[remote]
fn start_child() -> u32 {
    Command::new("sleep").arg("1000").spawn().unwrap().id()
}

#[peer_test]
async fn a_paused_peer_stands_still() -> peer::Result {
    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        let child = peer.call(start_child, ()).await?;
        // After these calls the node has all its threads.
        peer.cast(never_return, ());
        goes_on(&peer).await;

        for _ in 0..20 {
            peer.pause().await?;
            assert!(is_stopped(peer.os_pid().unwrap()));
            assert!(is_stopped(child));

            peer.resume().await?;
            goes_on(&peer).await;
            assert!(!is_stopped(child));
        }
        peer.stop().await?;
    }
    Ok(())
}

#[remote]
fn ping() -> u32 {
    1
}

#[remote]
fn send_to(address: peer::Address<u32>, message: u32) {
    address.send(message);
}

#[peer_test]
async fn calls_to_a_paused_peer_time_out_or_wait() -> peer::Result {
    let peer = ct_peer!().await?;
    let pong = mailbox::<u32>("pong");
    peer.pause().await?;
    assert_eq!(peer.state(), PeerState::Running);
    let error = peer.call(ping, ()).timeout(SHORT).await.unwrap_err();
    assert!(error.is_timeout(), "{error}");
    says(error, &["the node is paused; call `resume()`"]);

    // The paused node handles the call and the cast only after `resume`.
    let patient_call = tokio::spawn(peer.call(ping, ()).timeout(peer::UNLIMITED));
    peer.cast(send_to, (pong.address(), 1));
    let error = pong.recv_within(SHORT).await.unwrap_err();
    assert!(error.is_timeout(), "{error}");
    peer.resume().await?;
    assert_eq!(patient_call.await??, 1);
    assert_eq!(pong.recv().await?, 1);

    // Now a time-out has no such hint.
    let error = peer
        .call(never_return, ())
        .timeout(SHORT)
        .await
        .unwrap_err();
    assert!(!error.to_string().contains("`resume()`"), "{error}");
    peer.stop().await?;
    Ok(())
}

fn spawn_pauses_and_resumes(peer: &Peer, pairs: usize) -> Vec<JoinHandle<Result<(), peer::Error>>> {
    let mut tasks = Vec::new();
    for _ in 0..pairs {
        tasks.push(tokio::spawn(peer.pause()));
        tasks.push(tokio::spawn(peer.resume()));
    }
    tasks
}

#[peer_test]
async fn pausing_and_resuming_twice_is_no_error() -> peer::Result {
    let peer = ct_peer!().await?;
    peer.resume().await?;
    peer.pause().await?;
    peer.pause().await?;
    assert!(is_stopped(peer.os_pid().unwrap()));
    peer.resume().await?;
    peer.resume().await?;
    goes_on(&peer).await;

    // Concurrent changes succeed in any order.
    for change in spawn_pauses_and_resumes(&peer, 8) {
        change.await??;
    }
    peer.resume().await?;
    goes_on(&peer).await;

    peer.stop().await?;
    assert_already_down(&peer.pause().await.unwrap_err(), &Reason::Stopped);
    assert_already_down(&peer.resume().await.unwrap_err(), &Reason::Stopped);
    Ok(())
}

/// A paused peer could not follow its shutdown policy.
#[peer_test]
async fn a_paused_peer_goes_on_when_it_is_stopped() -> peer::Result {
    let stopped = mailbox::<u32>("stopped");
    for connection in CONNECTIONS {
        let graceful = Shutdown::Graceful(Duration::from_secs(60));
        let peer = ct_peer!({ connection: connection, shutdown: graceful }).await?;
        peer.call(tell_when_stopped, (stopped.address(),)).await?;
        peer.pause().await?;
        peer.stop().await?;
        assert_eq!(stopped.recv().await?, 1);

        for shutdown in [Shutdown::Close, Shutdown::Halt] {
            let peer = ct_peer!({ connection: connection, shutdown: shutdown }).await?;
            peer.pause().await?;
            peer.stop().await?;
            assert_eq!(gone(&peer).await, Reason::Stopped);
        }
    }
    Ok(())
}

#[peer_test]
async fn a_peer_that_is_being_stopped_cannot_be_paused() -> peer::Result {
    let hangs = mailbox::<u32>("hangs");
    let peer = ct_peer!({ shutdown: Shutdown::Graceful(peer::UNLIMITED) }).await?;
    peer.call(block_when_stopped, (hangs.address(),)).await?;
    let stop = tokio::spawn(peer.stop());
    hangs.recv().await?;

    let error = peer.pause().await.unwrap_err();
    assert!(error.is_noproc(), "{error}");
    says(error, &["pause on node", "already stopping"]);
    assert!(!is_stopped(peer.os_pid().unwrap()));

    peer.kill().await?;
    assert!(stop.await?.is_err());
    Ok(())
}

/// A pause fails if the peer ends at the same time, and nothing waits forever.
#[peer_test]
async fn a_stop_or_kill_may_interrupt_pauses() -> peer::Result {
    for kills in [false, true] {
        for _ in 0..20 {
            let peer = ct_peer!().await?;
            let changes = spawn_pauses_and_resumes(&peer, 4);
            tokio::task::yield_now().await;
            if kills {
                soon("the kill", peer.kill()).await?;
            } else {
                soon("the stop", peer.stop()).await?;
            }

            for change in changes {
                if let Err(error) = soon("a change", change).await? {
                    assert!(error.is_noproc(), "{error}");
                }
            }
            assert!(is_gone(peer.os_pid().unwrap()));
        }
    }
    Ok(())
}

#[peer_test]
async fn a_booting_peer_can_be_paused() -> peer::Result {
    let peer = ct_peer!(shell("exec tail -f /dev/null").wait_boot(WaitBoot::No)).await?;
    peer.pause().await?;
    assert!(is_stopped(peer.os_pid().unwrap()));
    assert_eq!(peer.state(), PeerState::Booting);
    peer.stop().await?;
    Ok(())
}

#[peer_test]
async fn an_end_right_after_a_resume_is_no_error_of_that_resume() -> peer::Result {
    for _ in 0..100 {
        let program = ct_peer!({
            program: ("sh", ["-c", "echo up; read _"]),
            input: peer::Input::Fed,
            ready: Ready::Line("up"),
        })
        .await?;
        program.pause().await?;
        program.input("\n")?;
        program.resume().await?;
        assert_eq!(gone(&program).await, Reason::Exited(0));
    }
    Ok(())
}
