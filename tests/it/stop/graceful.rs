//! `Shutdown::Graceful` for a node whose `main` goes on: the node ends as it does in production. The example prepares
//! its end only after it has started, and the stop comes before that.

use std::os::unix::process::ExitStatusExt;

use peer::prelude::*;
use support::*;

/// Stops the example before its `main` has prepared its end. Asserts that it prints `last`, and ends by `signal`, if
/// any.
async fn ends(way: &str, connection: Connection, last: &[&str], signal: Option<i32>) -> peer::Result {
    let files = Folder::new();
    let file = files.path("plan");
    std::fs::write(&file, "")?;
    let options = StartOptions::new().exec(example("daemon")).args([way.as_ref(), file.as_os_str()]);
    let daemon = peer::start_link(options.connection(connection).shutdown(Shutdown::Graceful(DEADLINE))).await?;
    // The stop waits until `main` has prepared its end, however long `main` is busy.
    let mut stop = daemon.stop();
    let early = tokio::time::timeout(Duration::from_secs(1), &mut stop).await;
    assert!(early.is_err(), "{way}: {early:?}");
    std::fs::write(&file, "go")?;
    soon("the stop", stop).await?;
    assert_eq!(daemon.state(), PeerState::Down(Reason::Stopped));
    assert_eq!(&daemon.output()[1..], last, "{way}");
    assert_eq!(daemon.exit_status().ok_or("it has no exit status")?.signal(), signal);
    Ok(())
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
