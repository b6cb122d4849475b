//! Shows what the running tests are doing.

use peer_base::util::timeouts::{Deadline, NODE_QUERY_TIMEOUT};
use peer_report::phrases::format_seconds;

use super::stderr;
use crate::event::{RunningAttempt, running};
use crate::outcome::PeerSnapshots;
use crate::report::notes::AttemptActivity;

/// Prints the activity and the stacks of the nodes of all running tests and hooks.
pub(crate) fn print_running() {
    let attempts = running::attempts();
    if attempts.is_empty() {
        stderr::print("[peer] no test with nodes is running");
    }
    for running in &attempts {
        for line in render_activity_and_stacks(running).lines() {
            stderr::print(line);
        }
    }
}

fn render_activity_and_stacks(running: &RunningAttempt) -> String {
    let deadline = Deadline::after(NODE_QUERY_TIMEOUT);
    let peers = PeerSnapshots::capture_and_inspect(&running.scope, deadline);
    let stacks = peer_report::render::stacks::render_stacks(
        &peers.stacks.nodes(),
        &peers.suspended_functions,
    );

    let name = &running.name;
    let running_time = format_seconds(running.started_at.elapsed());
    let activity = AttemptActivity::capture(running).text();
    format!("[peer] {name} has been running for {running_time}\n{activity}{stacks}")
}
