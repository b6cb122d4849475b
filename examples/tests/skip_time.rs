//! Lets an hour pass in an unmodified program. Needs the feature `faults`, and Linux on x86-64.

use peer::prelude::*;

#[peer_test(strict)]
async fn a_session_ends_after_an_hour() -> peer::Result {
    let script = "echo logged in; sleep 3600; echo logged out; exec sleep infinity";
    let server = ct_peer!({
        program: ("sh", ["-c", script]),
        ready: Ready::Line("logged in"),
        clock: true,
    })
    .await?;

    server.clock().skip(Duration::from_secs(3600)).await?; // takes milliseconds
    server.wait_for_line("logged out").await?;
    Ok(())
}
