//! Shows what the running tests are doing.

use peer_base::util::timeouts::{Deadline, QUESTIONS};
use peer_report::render::nodes::seconds;

use super::plain;
use crate::event::{Running, running};
use crate::outcome::Peers;
use crate::report::notes::Activity;

/// Prints the activity and the stacks of the nodes of all running tests and hooks.
pub(crate) fn print_running() {
    let attempts = running::attempts();
    if attempts.is_empty() {
        plain::print("[peer] no test with nodes is running");
    }
    for running in &attempts {
        text(running).lines().for_each(plain::print);
    }
}

fn text(running: &Running) -> String {
    let peers = Peers::looked_at(&running.scope, true, Deadline::after(QUESTIONS));
    let stacks = peer_report::render::stacks::listing(&peers.stacks.nodes(), &peers.awaits);
    let since = seconds(running.since.elapsed());
    format!(
        "[peer] {} has been running for {since}\n{}{}",
        running.name,
        Activity::of(running).text(),
        stacks
    )
}
