//! `Shutdown::Graceful` for a node whose `main` goes on: the node ends as it does in production.
//! The example prepares its end only after it has started, and the stop comes before that.

use std::os::unix::process::ExitStatusExt;

use peer::prelude::*;
use support::*;

/// How often the main thread has given up its processor. `None` if the process has ended.
fn waits_of_main(daemon: &Peer) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", daemon.os_pid()?)).ok()?;
    status.lines().find_map(|line| {
        line.strip_prefix("voluntary_ctxt_switches:")?
            .trim()
            .parse()
            .ok()
    })
}

/// Stops the example while its `main` is busy, and asserts that the stop waits for it.
///
/// Returns `None` if `main` did not stay busy: the kernel makes a thread wait while it moves one of
/// its pages, and a stop gives `main` only a limited time after a wait.
async fn stopped_while_busy(way: &str, connection: Connection) -> peer::Result<Option<Peer>> {
    let files = Folder::new();
    let file = files.path("plan");
    std::fs::write(&file, "")?;
    let options = StartOptions::new()
        .exec(example("daemon"))
        .args([way.as_ref(), file.as_os_str()]);
    let daemon = peer::start_link(
        options
            .connection(connection)
            .shutdown(Shutdown::Graceful(DEADLINE)),
    )
    .await?;
    let (before, mut stop) = (waits_of_main(&daemon), daemon.stop());
    let mut has_waited = false;
    // Twice as long as that limited time.
    for _ in 0..20 {
        let early = tokio::time::timeout(Duration::from_millis(50), &mut stop).await;
        assert!(early.is_err(), "{way}: {early:?}");
        has_waited = waits_of_main(&daemon).is_some_and(|waits| Some(waits) != before);
        if has_waited {
            break;
        }
    }
    std::fs::write(&file, "go")?;
    soon("the stop", stop).await?;
    Ok((!has_waited).then_some(daemon))
}

/// Stops the example before its `main` has prepared its end. Asserts that it prints `last`, and
/// ends by `signal`, if any.
async fn ends(
    way: &str,
    connection: Connection,
    last: &[&str],
    signal: Option<i32>,
) -> peer::Result {
    for _ in 0..5 {
        let Some(daemon) = stopped_while_busy(way, connection).await? else {
            continue;
        };
        assert_eq!(daemon.state(), PeerState::Down(Reason::Stopped));
        assert_eq!(&daemon.output()[1..], last, "{way}");
        assert_eq!(
            daemon
                .exit_status()
                .ok_or("it has no exit status")?
                .signal(),
            signal
        );
        return Ok(());
    }
    panic!("{way}: `main` never stayed busy");
}

#[peer_test]
async fn a_hook_that_comes_late_runs() -> peer::Result {
    for connection in CONNECTIONS {
        ends("hook", connection, &["flushed"], None).await?;
    }
    Ok(())
}

#[peer_test]
async fn main_exits_on_sigterm_or_when_stopping_resolves() -> peer::Result {
    for connection in CONNECTIONS {
        for way in ["sigterm", "stopping"] {
            ends(way, connection, &["closed"], None).await?;
        }
    }
    Ok(())
}

#[peer_test]
async fn main_without_a_stop_hook_dies_by_sigterm() -> peer::Result {
    for connection in CONNECTIONS {
        ends("nothing", connection, &[], Some(15)).await?;
    }
    Ok(())
}
