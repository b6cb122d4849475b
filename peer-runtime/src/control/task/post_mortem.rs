//! Finds out why a peer exited, in more detail than its exit status gives.

use std::time::Instant;

use peer_base::diag::reason::Reason;
use peer_base::util::interrupt;
use peer_base::util::timeouts::BACKTRACE_TIMEOUT;
use peer_inspect as stacks;

use crate::options::peer_kind::{Dialect, PeerKind};
use crate::options::{Exec, ReadyCondition};
use crate::state::address;
use crate::state::incarnation::Incarnation;
use crate::verdicts::ending::{ExitCause, KILLED_BY_SIGKILL, ProcessEnding};

const SEGFAULT: Reason = Reason::Killed(rustix::process::Signal::SEGV.as_raw());
const OUT_OF_MEMORY_HINT: &str = "memory ran out, so the kernel probably killed it";
const CONNECTION_CLOSED_HINT: &str = "the process kept running; if the server makes the `exec` system call or \
                      closes descriptors that it did not open, start it with the option `program`";
const NO_CRASH_HANDLER_HINT: &str = "no crash handler ran, which can happen after a stack overflow in a C \
                         library's thread; run with PEER_TRACE=1 to see the source line of the \
                         crash";

/// Determines why a peer has exited, and stores the result in `peer.crash_site`. Call this once the
/// peer is gone. `is_watched` is true if the peer has a crash handler that reports crashes to the
/// origin.
pub(crate) async fn diagnose_exit(peer: &Incarnation, ending: &ProcessEnding, is_watched: bool) {
    let (site, kind, exit) = (&peer.crash_site, peer.identity.kind, &ending.exit);
    note_readiness_probe(peer);
    site.wait_until_resolved(BACKTRACE_TIMEOUT).await;
    // The exit status of a command-line tool is a normal result, so do not spend time reading debug
    // information for it.
    let is_result = kind == PeerKind::Tool && exit.is_own_status();
    let is_overdue = ending
        .requests
        .stop
        .as_ref()
        .is_some_and(|stop| stop.exceeded_limit.is_some());
    if site.is_known() || is_result || is_overdue || ending.cause() == ExitCause::Requested {
        return;
    }
    let has_launcher = peer
        .identity
        .options
        .exec
        .as_ref()
        .and_then(Exec::launcher)
        .is_some();
    match (peer.process.crash_report(exit).await, exit, kind) {
        (Some(report), ..) => site.set_report(report),
        (_, &KILLED_BY_SIGKILL, _) if peer.process.ran_out_of_memory() => {
            site.set_explanation(OUT_OF_MEMORY_HINT)
        }
        (_, Reason::ConnectionClosed, PeerKind::Server) if !has_launcher => {
            site.set_explanation(CONNECTION_CLOSED_HINT)
        }
        (_, &SEGFAULT, PeerKind::Node) if is_watched && !site.was_announced() => {
            site.set_explanation(NO_CRASH_HANDLER_HINT)
        }
        _ => {}
    }
}

/// Notes the empty connection of the readiness probe, if the server's first error may be its
/// reaction to that.
fn note_readiness_probe(peer: &Incarnation) {
    let probe = match peer
        .identity
        .options
        .given
        .ready
        .as_ref()
        .map(|ready| &ready.0)
    {
        Some(ReadyCondition::Tcp(_)) => "Ready::Tcp",
        Some(ReadyCondition::Unix(_)) => "Ready::Unix",
        _ => return,
    };
    if peer.lifecycle.ready_at.get().is_some()
        && peer.console.announcements.lock().has_survived_first_error()
    {
        peer.console.note(&format!(
            "at the start, `{probe}` connected and sent nothing; if that caused the first error, \
             write `Ready::Line`"
        ));
    }
}

/// Records where the main thread of a server is stuck after its boot has timed out. Call this
/// before the server is killed.
pub(super) async fn record_hung_boot(peer: &Incarnation) {
    // Skip a process that is not traced with ptrace. Such a process either runs none of the user's
    // code, or does not allow its stack to be sampled.
    if !peer.process.is_traced() {
        return;
    }
    let pid = peer.process.pid;
    let place = tokio::task::spawn_blocking(move || stacks::place_of_main(pid));
    if let Some(Ok(Some(place))) = interrupt::within(BACKTRACE_TIMEOUT, place).await {
        peer.crash_site
            .set_explanation(&format!("its main thread was {place}"));
    }
}

/// Records the threads and tasks of a Rust process whose stop has timed out. Call this just before
/// it is killed.
pub(super) async fn record_hung_stop(peer: &Incarnation) {
    let is_rust = peer.identity.kind.dialect() == Some(Dialect::Rust) || peer.process.is_traced();
    let Some(pid) = address::local_pid(peer).filter(|_| stacks::CAN_INSPECT && is_rust) else {
        return;
    };
    let nodes = vec![(peer.identity.id(), Some(pid))];
    let look = async {
        // The time for the stop is over. Reading the tasks takes time, in which a running process
        // could still finish and so change the verdict.
        peer.process.pause().await.ok()?;
        let sampled = move || {
            let all = stacks::Stacks::of(nodes, |_| None);
            all.inspect(
                None,
                Instant::now(),
                true,
                &stacks::RemoteFunctionPaths {
                    remote: Vec::new(),
                    in_flight: Vec::new(),
                },
            );
            all.nodes().pop()
        };
        tokio::task::spawn_blocking(sampled).await.ok()?
    };
    if let Some(Some(node)) = interrupt::within(BACKTRACE_TIMEOUT, look).await {
        peer.crash_site.hung_stacks.get_or_init(|| node);
    }
}
