//! Writes to a command line tool, reads its output, and sends a signal to a daemon.

use peer::prelude::*;

#[peer_test]
async fn sort_sorts() -> peer::Result {
    let sort = ct_peer!({ program: "sort", args: ["--reverse"], input: Input::Fed }).await?;
    sort.input("apple\npear\n")?;
    sort.end_input()?;
    assert_eq!(sort.gone().await, Reason::Exited(0));
    assert_eq!(sort.output(), ["pear", "apple"]);
    Ok(())
}

#[peer_test]
async fn a_daemon_reloads() -> peer::Result {
    let script = "trap 'echo reloaded' HUP; echo up; while :; do sleep 0.1; done";
    let daemon = ct_peer!({ program: ("sh", ["-c", script]), ready: Ready::Line("up") }).await?;
    daemon.signal(Signal::Hup)?;
    daemon.wait_for_line("reloaded").await?;
    Ok(())
}
