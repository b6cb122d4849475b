//! Finds out whether the process of a peer has begun to end, before its exit status arrives.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::incarnation::Incarnation;
use crate::os;
use crate::protocol::wire::keeper::{Condition, Look};
use crate::util::io_thread;
use crate::util::timeouts::{Deadline, LOOK_AT_CRASH};

/// Between two looks at a process that seems to be ending. No event reports that a signal handler has returned.
const BETWEEN_LOOKS: Duration = Duration::from_millis(10);

/// How many looks may follow the deadline.
const SPARE_LOOKS: u32 = 10;

/// Completes when the process is healthy, or has seemed to be ending for [`LOOK_AT_CRASH`]. Usually its exit comes first.
pub(super) async fn examine(peer: &Incarnation, look: Look) -> Condition {
    // The console or the connection may have reported a crash a moment ago.
    io_thread::arrived().await;
    let (mut deadline, mut has_seen_handler, mut spare_looks) = (Deadline::after(LOOK_AT_CRASH), false, SPARE_LOOKS);
    loop {
        let of_process = peer.process.ask_condition(look).await;
        if !peer.process.is_here() {
            // Output may have arrived together with the answer of the relay.
            io_thread::arrived().await;
        }
        let condition = record(peer, of_process);
        // A handler gets its whole time, even if another sign has come first.
        if matches!(condition, Condition::InCrashHandler(_)) && !std::mem::replace(&mut has_seen_handler, true) {
            deadline = Deadline::after(LOOK_AT_CRASH);
        }
        if condition == Condition::Healthy {
            return condition;
        }
        if deadline.left().is_zero() {
            // One look that could not stop the thread of a handler does not outweigh those that have found it.
            if !has_seen_handler || of_process != Condition::Suspect || spare_looks == 0 {
                return condition;
            }
            spare_looks -= 1;
        }
        Deadline::after(BETWEEN_LOOKS).passed().await;
    }
}

/// Looks once, from any thread, and returns whether the process seems to be ending. If so, its end is dated no later
/// than now.
pub(crate) fn look_for_end(peer: &Incarnation) -> bool {
    record(peer, peer.process.condition(Look::Gentle)) != Condition::Healthy
}

/// Adds what the origin knows to the condition of the process, and records since when it is not healthy.
fn record(peer: &Incarnation, of_process: Condition) -> Condition {
    let condition = match of_process {
        Condition::Ending => Condition::Ending,
        _ if is_writing_dump(peer) => Condition::Ending,
        // It was healthy when the pause began, and cannot leave a signal handler now.
        _ if peer.pause.is_paused() => Condition::Healthy,
        Condition::Healthy if is_suspect(peer) => Condition::Suspect,
        other => other,
    };
    let mut since = peer.life.ending_since.lock();
    *since = (condition != Condition::Healthy).then(|| since.unwrap_or_else(Instant::now));
    condition
}

/// Whether an Erlang node has its crash dump open.
fn is_writing_dump(peer: &Incarnation) -> bool {
    let Some(dump) = peer.erlang.dump().and_then(|dump| dump.canonicalize().ok()) else { return false };
    os::written_files(peer.process.pid).iter().any(|(_, path, _)| *path == dump)
}

fn is_ending(pid: u32) -> bool {
    os::awaits_crash_signal(pid, false) || os::is_dumping_core(pid) || os::processes::is_exiting(pid)
}

/// These signs prove nothing: a server may survive a fault, and a child may have printed the panic or written the dump.
fn is_suspect(peer: &Incarnation) -> bool {
    peer.crash_site.announced_within(LOOK_AT_CRASH).is_some()
        || peer.erlang.dump().is_some()
        || peer.link.is_in_doubt.load(Ordering::Acquire)
        || peer.link.behind_prefix.lock().is_some_and(is_ending)
        || peer.console.tail().is_about_to_abort()
        || peer.console.has_new_panic_of_main(LOOK_AT_CRASH)
}
