//! Shows what the running tests are doing.

use peer_base::util::timeouts::{Deadline, NODE_QUERY_TIMEOUT};
use peer_report::render::nodes::seconds;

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
        render_activity_and_stacks(running)
            .lines()
            .for_each(stderr::print);
    }
}

fn render_activity_and_stacks(running: &RunningAttempt) -> String {
    let peers = PeerSnapshots::capture_and_inspect(
        &running.scope,
        true,
        Deadline::after(NODE_QUERY_TIMEOUT),
    );
    let stacks =
        peer_report::render::stacks::listing(&peers.stacks.nodes(), &peers.suspended_functions);
    let since = seconds(running.started_at.elapsed());
    format!(
        "[peer] {} has been running for {since}\n{}{}",
        running.name,
        AttemptActivity::capture(running).text(),
        stacks
    )
}
