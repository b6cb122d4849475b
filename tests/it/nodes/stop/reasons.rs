//! A boot failure is reported at once. Everything that reports why a peer went down reports the
//! first reason, always.

use std::time::Duration;

use peer::prelude::*;
use support::nodes::{halt_with, never_return};
use support::{CONNECTIONS, DEADLINE, gone, refused, says, sent, shell, signal};
use tokio::task::JoinHandle;

use crate::nodes::assert_boot_failed;

#[peer_test]
async fn a_boot_failure_is_reported_at_once() {
    // Much output, without a line break at its end.
    let print_much = "i=0; while [ $i -lt 3000 ]; do echo line $i of many; i=$((i+1)); done; \
                      printf 'the very last'";
    let exits_after_output = format!("{print_much}; exit 1");
    let dies_after_output = format!("{print_much}; kill -9 $$");
    // The leaked child holds the pipes open, which must not delay the report.
    let leaks_a_child = "sleep 1000 & echo gone >&2; exit 8";
    let cases = [
        ("exit 9", Reason::Exited(9), "exit 9"),
        (&exits_after_output, Reason::Exited(1), "| the very last"),
        (&dies_after_output, Reason::Killed(9), "signal 9 (SIGKILL)"),
        (leaks_a_child, Reason::Exited(8), "| gone"),
    ];
    let start_of_node_name = "it-nodes-stop-reasons-a_boot_failure_is_reported";

    for connection in CONNECTIONS {
        for (script, reason, expected) in &cases {
            for limit in [Duration::from_secs(100), peer::UNLIMITED] {
                let options = shell(script)
                    .connection(connection)
                    .wait_boot(WaitBoot::For(limit));
                let error = refused(ct_peer!(options)).await;
                assert_boot_failed(&error, reason);
                says(&error, &[start_of_node_name, "sh -c"]);
                says(&error, &[&reason.to_string(), expected]);
            }
        }
    }
}

#[remote]
fn halt_when_stopped(status: i32) {
    peer::node::on_stop(move || peer::node::halt(status));
}

fn send_unanswered_call(peer: &Peer) -> JoinHandle<Result<(), peer::Error>> {
    tokio::spawn(sent(peer.call(never_return, ()).timeout(peer::UNLIMITED)))
}

/// Asserts that everything that reports a reason reports this one, each time.
async fn assert_lasting_reason(peer: &Peer, reason: &Reason) {
    assert_eq!(gone(peer).await, *reason);
    for _ in 0..3 {
        assert_eq!(peer.state(), PeerState::Down(reason.clone()));
        let call_error = peer.call(never_return, ()).await.unwrap_err();
        assert_eq!(call_error.down_reason(), Some(reason));
        let stop_error = peer.stop().await.unwrap_err();
        assert_eq!(stop_error.down_reason(), Some(reason));
        assert_eq!(gone(&peer.clone()).await, *reason);
    }
}

#[peer_test]
async fn first_reason_wins() -> peer::Result {
    for connection in CONNECTIONS {
        let graceful = StartOptions::new()
            .connection(connection)
            .shutdown(Shutdown::Graceful(DEADLINE));

        // The node is stopped, and then ends with a status of its own.
        let peer = ct_peer!(graceful.clone()).await?;
        peer.call(halt_when_stopped, (3,)).await?;
        let call = send_unanswered_call(&peer);
        peer.stop().await?;
        let error = call.await?.unwrap_err();
        assert_eq!(error.down_reason(), Some(&Reason::Stopped));
        assert_eq!(peer.exit_status().unwrap().code(), Some(3));
        assert_lasting_reason(&peer, &Reason::Stopped).await;

        // The node exits, which closes the connection. Then it is stopped.
        let peer = ct_peer!(graceful.clone()).await?;
        let call = send_unanswered_call(&peer);
        let error = peer.call(halt_with, (7,)).await.unwrap_err();
        assert_eq!(error.down_reason(), Some(&Reason::Exited(7)));
        let error = call.await?.unwrap_err();
        assert_eq!(error.down_reason(), Some(&Reason::Exited(7)));
        assert_lasting_reason(&peer, &Reason::Exited(7)).await;

        // The node is killed by a signal. Later stops do not change that.
        let peer = ct_peer!(graceful).await?;
        signal("TERM", peer.os_pid().unwrap());
        assert_lasting_reason(&peer, &Reason::Killed(15)).await;

        // The boot times out, and the process is killed for that.
        let slow = shell("exec sleep 1000")
            .connection(connection)
            .wait_boot(WaitBoot::For(Duration::from_millis(100)));
        let error = refused(ct_peer!(slow)).await;
        assert_eq!(error.down_reason(), Some(&Reason::BootTimeout), "{error}");
    }

    // The process closes its standard I/O and keeps running, until it is killed for that.
    let error = refused(ct_peer!(shell("exec >&- 2>&- <&-; exec sleep 1000"))).await;
    assert_boot_failed(&error, &Reason::ConnectionClosed);
    Ok(())
}
