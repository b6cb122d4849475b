//! Signals: which process gets them, and that a test which sends one is not accused of a crash.

use std::os::unix::fs::symlink;
use std::os::unix::process::ExitStatusExt;

use super::*;

#[peer_test]
async fn a_node_gets_it_behind_a_prefix_that_stays() -> peer::Result {
    for connection in CONNECTIONS {
        for signal in [
            Signal::Hup,
            Signal::Int,
            Signal::Quit,
            Signal::Kill,
            Signal::Usr1,
            Signal::Usr2,
            Signal::Term,
        ] {
            // With `PeerDown::Crash` a crash would fail this test.
            let peer = ct_peer!({ connection: connection, peer_down: PeerDown::Crash }).await?;
            peer.signal(signal)?;
            let Reason::Killed(number) = gone(&peer).await else {
                panic!("{:?}", peer.state())
            };
            assert_eq!(
                peer.exit_status().and_then(|status| status.signal()),
                Some(number)
            );
            says(peer.state(), &[&signal.to_string()]);
            says(
                last_words(&peer).await,
                &[&format!("[peer] `signal` sent {signal}")],
            );
            assert!(peer.signal(signal).unwrap_err().is_noproc());
        }
        // The signal must reach the node, not the shell. The shell then exits with the status of
        // the node.
        let exec = through_shell(
            r#""$@"; status=$?; echo "it ended" >&2; exit $status"#,
            "sh".as_ref(),
        );
        let peer =
            ct_peer!({ exec: exec, connection: connection, peer_down: PeerDown::Crash }).await?;
        peer.signal(Signal::Term)?;
        peer.wait_for_line("it ended").timeout(DEADLINE).await?;
    }
    Ok(())
}

#[peer_test]
async fn a_program_that_obeys_has_not_crashed() -> peer::Result {
    for status in [0, 128 + 15] {
        let script = format!("trap 'exit {status}' TERM; echo up; while :; do :; done");
        let program = StartOptions::new()
            .program(("sh", ["-c", &script]))
            .ready(Ready::Line("up"));
        let peer = peer::start_link(program.peer_down(PeerDown::Crash)).await?;
        peer.signal(Signal::Term)?;
        assert_eq!(gone(&peer).await, Reason::Exited(status));
    }
    Ok(())
}

#[peer_test]
async fn stop_can_send_one() -> peer::Result {
    let shutdown = Shutdown::Signal(Signal::Int, DEADLINE);
    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection, shutdown: shutdown }).await?;
        peer.stop().await?;
        assert_eq!(peer.state(), PeerState::Down(Reason::Stopped));
        assert_eq!(
            peer.exit_status().and_then(|status| status.signal()),
            Some(2)
        );
    }
    let error = refused(peer::start(
        StartOptions::new().shutdown(Shutdown::Signal(Signal::Int, SHORT)),
    ))
    .await;
    says(
        error,
        &["option `shutdown", "Signal(Int, 300ms)", "at least 1s"],
    );
    Ok(())
}

/// Runs this executable as a node, behind a prefix that is called `ssh` but stays on this machine.
fn behind_ssh(folder: &Folder) -> StartOptions {
    let ssh = folder.path("ssh");
    symlink("/usr/bin/env", &ssh).unwrap();
    StartOptions::new().exec((ssh, [std::env::current_exe().unwrap()]))
}

#[peer_test]
async fn options_without_effect_on_other_hosts_are_refused() -> peer::Result {
    let folder = Folder::new();
    let options = behind_ssh(&folder);
    let cases = [
        (options.clone().env([("A", "b")]), "option `env"),
        (options.clone().current_dir("/"), "option `current_dir"),
        (options.clone().own_dir(true), "option `own_dir"),
        (
            options
                .clone()
                .shutdown(Shutdown::Signal(Signal::Int, DEADLINE)),
            "option `shutdown",
        ),
    ];
    for (options, option) in cases {
        let error = refused(peer::start(options)).await;
        assert!(error.is_bad_option(), "{error}");
        says(
            error,
            &[option, "no effect if `ssh` starts the node", "help: "],
        );
    }
    let peer = peer::start_link(options).await?;
    for error in [
        peer.pause().await.unwrap_err(),
        peer.signal(Signal::Term).unwrap_err(),
    ] {
        assert!(error.is_bad_option(), "{error}");
        says(
            error,
            &["runs behind `ssh`, where this process cannot access the node's process"],
        );
    }
    peer.kill().await?;
    Ok(())
}
