//! Decides quickly whether a node may hang. A whole inspection is too slow for a test that may yet
//! pass.

use std::time::Duration;

use peer_base::util::timeouts::Deadline;

use super::requests::YOUNGEST;
use crate::os::{self, processes};
use crate::traced::traffic::{connections, unanswered};

/// How long a busy node may take to attend to its sockets.
const ATTENDS: Duration = Duration::from_millis(250);
/// The same for a node whose threads all sleep.
const WAKES: Duration = Duration::from_millis(20);
const BETWEEN_LOOKS: Duration = Duration::from_millis(1);

/// Whether this process has had an unanswered request, or one of these processes neglects a socket.
pub fn may_hang(pids: &[u32]) -> bool {
    if pids.is_empty() {
        return false;
    }
    let (all, now) = unanswered::read_connections();
    let is_unanswered = |seen: connections::Seen| {
        seen.may_explain(&connections::period(None, now)) && seen.age() >= YOUNGEST
    };
    all.iter().filter_map(|it| it.framed).any(is_unanswered)
        || unanswered::has_abandoned(pids, &all, now)
        || pids.iter().any(|pid| neglects_socket(*pid))
}

/// A healthy server soon reads what has arrived, accepts a new connection, and closes one that its
/// client has closed.
#[expect(
    clippy::disallowed_methods,
    reason = "no event says that a process has read its socket"
)]
fn neglects_socket(pid: u32) -> bool {
    let (mut readable, busy, mut idle) = (
        os::readable_sockets(pid),
        Deadline::after(ATTENDS),
        Deadline::after(WAKES),
    );
    while !readable.is_empty() && !busy.remaining().is_zero() && !idle.remaining().is_zero() {
        std::thread::sleep(BETWEEN_LOOKS);
        if processes::cpu_time_if_busy(pid).is_some() {
            idle = Deadline::after(WAKES);
        }
        let still = os::readable_sockets(pid);
        readable.retain(|socket| still.contains(socket));
    }
    !readable.is_empty()
}
