//! Detects that the process of a peer has begun to exit, before the exit status arrives.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{CRASH_INSPECTION_TIMEOUT, Deadline};
use peer_keeper::wire::{CheckDepth, Condition};
use peer_node::protocol::wire::message::{self, ToPeer};

use super::incarnation::Incarnation;
use crate::options::Connection;
use crate::options::peer_kind::PeerKind;
use crate::os;
use crate::verdicts::announcements::SERVER_RESET_TIMEOUT;
use crate::verdicts::pending_warning::WarningMessage;

/// Interval between two checks of a process that seems to be exiting. Polling is needed because no
/// event reports that a signal handler has returned.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Maximum number of additional checks after the deadline has passed.
const MAX_EXTRA_CHECKS: u32 = 10;

/// How long a stop waits for a process that is never idle: in the CPU time of that process, which
/// does not depend on the load of the machine, and in all.
const IDLE_WAIT_CPU_LIMIT: Duration = Duration::from_millis(500);
const IDLE_WAIT_TIMEOUT: Duration = Duration::from_secs(2);
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// How much CPU time a cast may still use before its node is stopped.
const DETACHED_CALL_CPU_LIMIT: Duration = Duration::from_millis(30);

/// Waits until these processes are idle, and until those that then have announced their end are
/// gone.
///
/// A server that dies of an exception or an error closes its connections first, and reports the
/// error afterwards. If the test stopped it in between, the stop would hide the error. A kill does
/// not wait, because it is meant to interrupt work.
pub(crate) async fn wait_until_idle(peers: &[&Incarnation]) {
    let (busy, ending) = (
        Deadline::after(IDLE_WAIT_TIMEOUT),
        Deadline::after(IDLE_WAIT_TIMEOUT + CRASH_INSPECTION_TIMEOUT),
    );
    let reset = Deadline::after(IDLE_WAIT_TIMEOUT + SERVER_RESET_TIMEOUT);
    // A node without `main` has no code whose return could end it.
    let peers = peers
        .iter()
        .filter(|peer| peer.identity.kind != PeerKind::Node);
    for (peer, before) in peers
        .map(|peer| (peer, peer.process.cpu_time_if_busy()))
        .collect::<Vec<_>>()
    {
        let is_busy = |before| {
            peer.process
                .cpu_time_if_busy()
                .is_some_and(|now| now < before + IDLE_WAIT_CPU_LIMIT)
        };
        while !busy.remaining().is_zero() && before.is_some_and(is_busy) {
            io_thread::sleep(IDLE_POLL_INTERVAL).await;
        }
        io_thread::run(io_thread::read_pending_input()).await;
        let may_end = || !ending.remaining().is_zero() && has_announced_end(peer);
        let is_in_reset =
            || !reset.remaining().is_zero() && peer.console.announcements.lock().is_in_reset();
        while !peer.process.has_ended() && (may_end() || is_in_reset()) {
            io_thread::sleep(EXIT_POLL_INTERVAL).await;
        }
    }
}

/// Gives the casts and the abandoned calls of these nodes a moment to fail. Otherwise, the error of
/// a cast in the last line of a test would race with the stop of its node.
pub(crate) async fn wait_for_detached_calls(peers: &[&Incarnation]) {
    let deadline = Deadline::after(IDLE_WAIT_TIMEOUT);
    let has_work = |peer: &&&Incarnation| {
        peer.activities.has_cast.load(Ordering::Relaxed) || !peer.link.calls.in_flight().is_empty()
    };
    let working: Vec<_> = peers
        .iter()
        .filter(has_work)
        .map(|peer| (peer, peer.process.cpu_time_if_busy()))
        .collect();

    for (peer, mut cpu_before) in working {
        // One look can miss the work while a thread hands it to another.
        let mut idle_looks = 0;
        while idle_looks < 2 && !deadline.remaining().is_zero() {
            match peer.process.cpu_time_if_busy() {
                None => idle_looks += 1,
                Some(cpu) if cpu >= *cpu_before.get_or_insert(cpu) + DETACHED_CALL_CPU_LIMIT => {
                    break;
                }
                Some(_) => {
                    idle_looks = 0;
                    io_thread::sleep(IDLE_POLL_INTERVAL).await;
                }
            }
        }
        io_thread::run(io_thread::read_pending_input()).await;
    }
}

/// Checks the process repeatedly. Returns as soon as the process is healthy, or once it has shown
/// signs of exiting for [`CRASH_INSPECTION_TIMEOUT`]. A process that really is exiting is usually gone before
/// then.
///
/// For a process on another host, the relay performs each check.
pub(crate) async fn examine(peer: &Incarnation, depth: CheckDepth) -> Condition {
    // First handle pending I/O, because the console or the connection may have reported a crash a
    // moment ago.
    io_thread::read_pending_input().await;
    probe_link(peer);
    let (mut deadline, mut has_seen_handler, mut spare_looks) = (
        Deadline::after(CRASH_INSPECTION_TIMEOUT),
        false,
        MAX_EXTRA_CHECKS,
    );
    loop {
        let of_process = peer.process.query_condition(depth).await;
        // Handle what has arrived during the check. A relay may send output with its answer. And a
        // thread that is inside a system call keeps a closed pipe open, possibly until the check
        // makes that thread stop.
        io_thread::read_pending_input().await;
        let condition = update_condition(peer, of_process);
        // Restart the deadline when the process is first seen in a crash handler. An earlier sign
        // of a crash may have used up part of `CRASH_INSPECTION_TIMEOUT`, and the handler should get the full
        // time to finish.
        if matches!(condition, Condition::InCrashHandler(_))
            && !std::mem::replace(&mut has_seen_handler, true)
        {
            deadline = Deadline::after(CRASH_INSPECTION_TIMEOUT);
        }
        if matches!(condition, Condition::Healthy | Condition::Unknown) {
            return warn_if_inconclusive(peer, of_process, condition);
        }
        if deadline.remaining().is_zero() {
            // The deadline has passed, but retry in one case: an earlier check found a thread in a
            // crash handler, and this check is inconclusive (`Suspect`) only because it could not
            // stop that thread to inspect it.
            if !has_seen_handler || of_process != Condition::Suspect || spare_looks == 0 {
                return warn_if_inconclusive(peer, of_process, condition);
            }
            spare_looks -= 1;
        }
        Deadline::after(EXIT_POLL_INTERVAL).wait().await;
    }
}

/// Raises a caveat if the last check of the process, which gave `of_process`, has not settled the
/// question. Returns `condition`.
fn warn_if_inconclusive(
    peer: &Incarnation,
    of_process: Condition,
    condition: Condition,
) -> Condition {
    let why = match (of_process, condition) {
        (Condition::Unknown, _) if peer.process.is_local() => {
            "this process has too many open files; see `ulimit -n`"
        }
        (Condition::Unknown, _) => "its host did not answer in time, or could not inspect it",
        (Condition::Suspect, Condition::Suspect) => {
            "a thread that may be handling a crash signal could not be inspected"
        }
        // A printed report is an incident already.
        (_, Condition::Suspect) if !has_announced_end(peer) => {
            "it showed signs of a crash for 5 s, but did not exit"
        }
        _ => return condition,
    };
    peer.incidents()
        .raise_warning(WarningMessage::NotInspected {
            node: peer.identity.name.to_string(),
            why,
        });
    condition
}

/// Pings a node whose console has closed, to find out whether its TCP connection is still open.
pub(crate) fn probe_link(peer: &Incarnation) {
    let link = &peer.link;
    let is_tcp = matches!(
        peer.identity.options.connection,
        Connection::Tcp(_) | Connection::TcpAt(..)
    );
    let is_suspended = || peer.pause.is_paused() || peer.process.is_stopped();
    if is_tcp && peer.identity.kind != PeerKind::Erlang && link.hello.get().is_some() {
        link.probe
            .lock()
            .probe(|| !is_suspended() && link.outbox.send(&message::to_frame(&ToPeer::Ping)));
    }
}

/// Checks once whether the process seems to be exiting. If so, records the current time as the
/// start of the exit, unless an earlier time is already recorded. Can be called from any thread.
pub fn check_for_exit(peer: &Incarnation) -> bool {
    !matches!(
        update_condition(peer, peer.process.condition(CheckDepth::Gentle)),
        Condition::Healthy | Condition::Unknown
    )
}

/// Like [`check_for_exit`], but true only if the process cannot recover.
pub fn is_dying(peer: &Incarnation) -> bool {
    update_condition(peer, peer.process.condition(CheckDepth::Gentle)) == Condition::Ending
}

/// Combines `of_process` with what the origin itself knows, such as whether the peer is paused.
/// Also records when the process stopped being healthy.
fn update_condition(peer: &Incarnation, of_process: Condition) -> Condition {
    let condition = match of_process {
        Condition::Ending => Condition::Ending,
        _ if is_writing_dump(peer) => Condition::Ending,
        // A paused process counts as healthy: it was healthy when the pause began, and it cannot
        // return from a signal handler while paused.
        _ if peer.pause.is_paused() => Condition::Healthy,
        Condition::Healthy | Condition::Unknown if shows_crash_signs(peer) => Condition::Suspect,
        other => other,
    };
    let mut since = peer.lifecycle.ending_since.lock();
    *since = (!matches!(condition, Condition::Healthy | Condition::Unknown))
        .then(|| since.unwrap_or_else(Instant::now));
    condition
}

/// Whether an Erlang node has its crash dump open.
fn is_writing_dump(peer: &Incarnation) -> bool {
    let Some(dump) = peer
        .erlang
        .existing_crash_dump()
        .and_then(|dump| dump.canonicalize().ok())
    else {
        return false;
    };
    os::files_open_for_writing(peer.process.pid)
        .iter()
        .any(|(_, path, _)| *path == dump)
}

fn is_ending(pid: u32) -> bool {
    os::awaits_crash_signal(pid, false)
        || os::is_dumping_core(pid)
        || os::processes::is_exiting(pid)
}

/// Whether there is any sign of a crash. None of these signs is proof: a server may survive a
/// fault, and a child process may have printed the panic or written the dump.
fn shows_crash_signs(peer: &Incarnation) -> bool {
    peer.crash_site
        .announced_within(CRASH_INSPECTION_TIMEOUT)
        .is_some()
        || peer.erlang.existing_crash_dump().is_some()
        || peer.link.probe.lock().is_awaiting_reply()
        || peer.link.pid_behind_prefix.lock().is_some_and(is_ending)
        || has_announced_end(peer)
}

/// Whether the process has printed a report that may end it. A panic hook may also abort the
/// process after any panic, once it has printed the backtrace, and the process is busy until then.
fn has_announced_end(peer: &Incarnation) -> bool {
    let (may_end, may_be_panicking) = {
        let announcements = peer.console.announcements.lock();
        (announcements.may_end(), announcements.may_be_panicking())
    };
    may_end || may_be_panicking && peer.process.cpu_time_if_busy().is_some()
}
