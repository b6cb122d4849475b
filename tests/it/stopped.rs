//! An origin that is stopped, for example by Ctrl-Z, and continued later. Its nodes keep running.

use std::io::Read;
use std::time::Duration;

use peer::prelude::*;
use support::*;

/// Shorter than the time for which the origin is stopped. The timetrap below is equally long.
const LIMIT: Duration = Duration::from_secs(4);
/// How long the origin is stopped.
const STOPPED: Duration = Duration::from_secs(6);

/// Reports to the driving test, and returns when that closes the connection.
#[remote]
fn work(port: u16) {
    report(port, std::process::id())
        .read_to_end(&mut Vec::new())
        .unwrap();
}

#[peer_test(nodes = 1)]
#[ignore = "run by `a_deadline_does_not_pass_while_its_origin_is_stopped`"]
async fn driven_call(nodes: Nodes) -> peer::Result {
    hold(driver_port());
    nodes[0].call(work, (driver_port(),)).timeout(LIMIT).await?;
    Ok(())
}

#[peer_test(nodes = 1, timetrap = "4s")]
#[ignore = "run by `a_deadline_does_not_pass_while_its_origin_is_stopped`"]
async fn driven_timetrap(nodes: Nodes) -> peer::Result {
    hold(driver_port());
    nodes[0]
        .call(work, (driver_port(),))
        .timeout(peer::UNLIMITED)
        .await?;
    Ok(())
}

#[remote]
async fn meet() {
    let met = sent(barrier("met").timeout(LIMIT));
    // The origin gets this message after the arrival: both use the same connection.
    peer::node::origin().unwrap().send("arrived", ());
    met.await.unwrap();
}

#[peer_test(nodes = 1)]
#[ignore = "run by `a_deadline_does_not_pass_while_its_origin_is_stopped`"]
async fn driven_barrier(nodes: Nodes) -> peer::Result {
    hold(driver_port());
    let meeting = tokio::spawn(nodes[0].call(meet, ()).timeout(peer::UNLIMITED));
    mailbox::<()>("arrived").recv().await?;
    nodes[0]
        .call(work, (driver_port(),))
        .timeout(peer::UNLIMITED)
        .await?;
    barrier("met").await?;
    meeting.await??;
    Ok(())
}

#[test]
fn a_deadline_does_not_pass_while_its_origin_is_stopped() {
    let mut stopped = ["call", "timetrap", "barrier"].map(|test| {
        let lifeline = Lifeline::new();
        let mut command = driven!(format!("driven_{test}"));
        command.env("PEER_TEST_PORT", lifeline.port().to_string());
        let ran = std::thread::spawn(move || run(&mut command));
        let (origin, node) = (lifeline.held(), lifeline.held());
        signal("STOP", origin.pid);
        // The node replies now, while the origin cannot read.
        drop(node);
        (origin, ran)
    });
    assert!(stopped[2].0.is_held(STOPPED));
    for (origin, _) in &stopped {
        signal("CONT", origin.pid);
    }
    for (_, ran) in stopped {
        ran.join().unwrap().passed();
    }
}
