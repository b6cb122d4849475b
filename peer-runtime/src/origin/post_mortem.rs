//! Explains the end of a peer beyond its exit status.

use std::sync::atomic::Ordering;

use super::faults::KILLED;
use super::shared::PeerShared;
use crate::diag::reason::Reason;
use crate::stacks;
use crate::util::io_thread;
use crate::util::timeouts::{Deadline, NAMES};

const SEGFAULT: Reason = Reason::Killed(rustix::process::Signal::SEGV.as_raw());
const OUT_OF_MEMORY: &str = "memory ran out, so the kernel probably killed it";
const CLOSED: &str = "the process ran on; a server that closes descriptors that it did not open, or calls `exec`, must start as a `program`";
const UNHANDLED: &str =
    "no crash handler ran, as after a stack overflow in a spawned thread; PEER_TRACE=1 shows the line";

/// Finds out what can be known about a peer that is gone. `is_watched` says that it would have announced a crash.
pub(super) async fn examine(shared: &PeerShared, reason: &Reason, is_watched: bool) {
    let site = &shared.crash_site;
    site.wait().await;
    // The exit status of a tool is a result, and not worth reading debug information.
    let is_result = shared.is_tool() && matches!(reason, Reason::Exited(_));
    if site.is_known() || is_result || !shared.went_down_by_itself(reason) {
        return;
    }
    let is_rust_node = shared.is_node() && !shared.options.is_erlang();
    match (shared.process.crash_report(reason).await, reason, &shared.options.exec) {
        (Some(report), ..) => site.set(report),
        (_, &KILLED, _) if shared.process.ran_out_of_memory() => site.set_explanation(OUT_OF_MEMORY),
        (_, Reason::ConnectionClosed, Some(exec)) if is_rust_node && exec.launcher().is_none() => {
            site.set_explanation(CLOSED)
        }
        (_, &SEGFAULT, None) if is_rust_node && is_watched => site.set_explanation(UNHANDLED),
        _ => {}
    }
}

/// Records where a server is whose boot has timed out. Call it before the server is killed.
pub(super) async fn find_hang(shared: &PeerShared) {
    // Other processes have no source lines of the user, or cannot be sampled.
    if !shared.process.is_traced() {
        return;
    }
    let pid = shared.process.pid;
    let place = tokio::task::spawn_blocking(move || stacks::place_of_main(pid));
    if let Some(Ok(Some(place))) = io_thread::within(Deadline::after(NAMES), place).await {
        shared.crash_site.set_explanation(&format!("its main thread was {place}"));
    }
}

/// The trap that ended a peer while it was being stopped. It may have been in its crash handler before the request.
pub(super) async fn trap_in_stop(shared: &PeerShared, reason: &Reason) -> Option<Reason> {
    // A halt runs the destructors of C libraries beside the threads that use them. The server is not to blame for that.
    let is_judged =
        matches!(reason, Reason::Stopped | Reason::ScopeEnded) && !shared.has_halted.load(Ordering::Acquire);
    if !is_judged || !shared.process.has_ended() {
        return None;
    }
    Some(shared.process.ended().await).filter(Reason::is_trap)
}
