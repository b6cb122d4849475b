//! Decides quickly whether a node may hang. A whole inspection is too slow for a test that may yet
//! pass.

use std::time::Duration;

use peer_base::util::timeouts::Deadline;

use super::requests::MIN_REPORTED_AGE;
use crate::os::{self, processes};
use crate::traced::traffic::{connections, unanswered};

/// How long a busy node may take to attend to its sockets.
const BUSY_NODE_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a node whose threads all sleep may take to attend to its sockets.
const IDLE_NODE_TIMEOUT: Duration = Duration::from_millis(20);
/// The pause between two checks of a node's sockets.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Returns whether this process has had an unanswered request, or one of these processes neglects a
/// socket.
pub fn may_hang(pids: &[u32]) -> bool {
    if pids.is_empty() {
        return false;
    }

    let (connections, now) = unanswered::read_connections();
    let period = connections::period_before_failure(None, now);
    let has_unanswered_request = connections
        .iter()
        .filter_map(|connection| connection.http2_request)
        .any(|observed| observed.may_explain(&period) && observed.age() >= MIN_REPORTED_AGE);

    has_unanswered_request
        || unanswered::has_copies_for_abandoned_request(pids, &connections, now)
        || pids.iter().any(|pid| neglects_socket(*pid))
}

/// Returns whether a socket of the process stays readable. A healthy server soon reads what has
/// arrived, accepts a new connection, and closes one that its client has closed.
#[expect(
    clippy::disallowed_methods,
    reason = "no event says that a process has read its socket"
)]
fn neglects_socket(pid: u32) -> bool {
    let mut neglected = os::readable_sockets(pid);
    let busy_deadline = Deadline::after(BUSY_NODE_TIMEOUT);
    let mut idle_deadline = Deadline::after(IDLE_NODE_TIMEOUT);

    while !neglected.is_empty() {
        if busy_deadline.remaining().is_zero() || idle_deadline.remaining().is_zero() {
            return true;
        }

        std::thread::sleep(POLL_INTERVAL);
        if processes::cpu_time_if_busy(pid).is_some() {
            idle_deadline = Deadline::after(IDLE_NODE_TIMEOUT);
        }

        let still_readable = os::readable_sockets(pid);
        neglected.retain(|socket| still_readable.contains(socket));
    }
    false
}
