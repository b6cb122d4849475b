//! Detects that the process of a peer has begun to exit, before the exit status arrives.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, LOOK_AT_CRASH};
use peer_keeper::wire::{CheckDepth, Condition};
use peer_node::protocol::wire::message::{self, ToPeer};

use super::incarnation::Incarnation;
use crate::options::Connection;
use crate::options::kind::PeerKind;
use crate::os;
use crate::verdicts::announcements::RESET;
use crate::verdicts::caveat::Doubt;

/// Interval between two checks of a process that seems to be exiting. Polling is needed because no
/// event reports that a signal handler has returned.
const BETWEEN_LOOKS: Duration = Duration::from_millis(10);

/// Maximum number of additional checks after the deadline has passed.
const SPARE_LOOKS: u32 = 10;

/// How long a stop waits for a process that is never idle: in the CPU time of that process, which
/// does not depend on the load of the machine, and in all.
const BUSY_CPU: Duration = Duration::from_millis(500);
const BUSY: Duration = Duration::from_secs(2);
const BETWEEN_LOOKS_AT_BUSY: Duration = Duration::from_millis(1);

/// How much CPU time a cast may still use before its node is stopped.
const UNHEARD_WORK_CPU: Duration = Duration::from_millis(30);

/// Waits until these processes are idle, and until those that then have announced their end are
/// gone.
///
/// A server that dies of an exception or an error closes its connections first, and reports the
/// error afterwards. If the test stopped it in between, the stop would hide the error. A kill does
/// not wait, because it is meant to interrupt work.
pub(crate) async fn come_to_rest(peers: &[&Incarnation]) {
    let (busy, ending) = (Deadline::after(BUSY), Deadline::after(BUSY + LOOK_AT_CRASH));
    let reset = Deadline::after(BUSY + RESET);
    // A node without `main` has no code whose return could end it.
    let peers = peers
        .iter()
        .filter(|peer| peer.identity.kind != PeerKind::Node);
    for (peer, before) in peers
        .map(|peer| (peer, peer.process.busy()))
        .collect::<Vec<_>>()
    {
        let is_busy = |before| {
            peer.process
                .busy()
                .is_some_and(|now| now < before + BUSY_CPU)
        };
        while !busy.left().is_zero() && before.is_some_and(is_busy) {
            io_thread::sleep(BETWEEN_LOOKS_AT_BUSY).await;
        }
        io_thread::run(io_thread::arrived()).await;
        let may_end = || !ending.left().is_zero() && has_announced_end(peer);
        let is_in_reset =
            || !reset.left().is_zero() && peer.console.announcements.lock().is_in_reset();
        while !peer.process.has_ended() && (may_end() || is_in_reset()) {
            io_thread::sleep(BETWEEN_LOOKS).await;
        }
    }
}

/// Gives the casts and the abandoned calls of these nodes a moment to fail. Otherwise, the error of
/// a cast in the last line of a test would race with the stop of its node.
pub(crate) async fn await_unheard_work(peers: &[&Incarnation]) {
    let deadline = Deadline::after(BUSY);
    let has_work = |peer: &&&Incarnation| {
        peer.history.has_cast.load(Ordering::Relaxed) || !peer.link.calls.in_flight().is_empty()
    };
    let working: Vec<_> = peers
        .iter()
        .filter(has_work)
        .map(|peer| (peer, peer.process.busy()))
        .collect();

    for (peer, mut cpu_before) in working {
        // One look can miss the work while a thread hands it to another.
        let mut idle_looks = 0;
        while idle_looks < 2 && !deadline.left().is_zero() {
            match peer.process.busy() {
                None => idle_looks += 1,
                Some(cpu) if cpu >= *cpu_before.get_or_insert(cpu) + UNHEARD_WORK_CPU => break,
                Some(_) => {
                    idle_looks = 0;
                    io_thread::sleep(BETWEEN_LOOKS_AT_BUSY).await;
                }
            }
        }
        io_thread::run(io_thread::arrived()).await;
    }
}

/// Checks the process repeatedly. Returns as soon as the process is healthy, or once it has shown
/// signs of exiting for [`LOOK_AT_CRASH`]. A process that really is exiting is usually gone before
/// then.
///
/// For a process on another host, the relay performs each check.
pub(crate) async fn examine(peer: &Incarnation, depth: CheckDepth) -> Condition {
    // First handle pending I/O, because the console or the connection may have reported a crash a
    // moment ago.
    io_thread::arrived().await;
    probe_link(peer);
    let (mut deadline, mut has_seen_handler, mut spare_looks) =
        (Deadline::after(LOOK_AT_CRASH), false, SPARE_LOOKS);
    loop {
        let of_process = peer.process.ask_condition(depth).await;
        // Handle what has arrived during the check. A relay may send output with its answer. And a
        // thread that is inside a system call keeps a closed pipe open, possibly until the check
        // makes that thread stop.
        io_thread::arrived().await;
        let condition = record(peer, of_process);
        // Restart the deadline when the process is first seen in a crash handler. An earlier sign
        // of a crash may have used up part of `LOOK_AT_CRASH`, and the handler should get the full
        // time to finish.
        if matches!(condition, Condition::InCrashHandler(_))
            && !std::mem::replace(&mut has_seen_handler, true)
        {
            deadline = Deadline::after(LOOK_AT_CRASH);
        }
        if matches!(condition, Condition::Healthy | Condition::Unknown) {
            return doubt_failed_look(peer, of_process, condition);
        }
        if deadline.left().is_zero() {
            // The deadline has passed, but retry in one case: an earlier check found a thread in a
            // crash handler, and this check is inconclusive (`Suspect`) only because it could not
            // stop that thread to inspect it.
            if !has_seen_handler || of_process != Condition::Suspect || spare_looks == 0 {
                return doubt_failed_look(peer, of_process, condition);
            }
            spare_looks -= 1;
        }
        Deadline::after(BETWEEN_LOOKS).passed().await;
    }
}

/// Raises a caveat if the last check of the process, which gave `of_process`, has not settled the
/// question. Returns `condition`.
fn doubt_failed_look(peer: &Incarnation, of_process: Condition, condition: Condition) -> Condition {
    let why = match (of_process, condition) {
        (Condition::Unknown, _) if peer.process.is_here() => {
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
    peer.incidents().raise(Doubt::NotInspected {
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
            .probe(|| !is_suspended() && link.outbox.send(&message::small(&ToPeer::Ping)));
    }
}

/// Checks once whether the process seems to be exiting. If so, records the current time as the
/// start of the exit, unless an earlier time is already recorded. Can be called from any thread.
pub fn look_for_end(peer: &Incarnation) -> bool {
    !matches!(
        record(peer, peer.process.condition(CheckDepth::Gentle)),
        Condition::Healthy | Condition::Unknown
    )
}

/// Like [`look_for_end`], but true only if the process cannot recover.
pub fn is_dying(peer: &Incarnation) -> bool {
    record(peer, peer.process.condition(CheckDepth::Gentle)) == Condition::Ending
}

/// Combines `of_process` with what the origin itself knows, such as whether the peer is paused.
/// Also records when the process stopped being healthy.
fn record(peer: &Incarnation, of_process: Condition) -> Condition {
    let condition = match of_process {
        Condition::Ending => Condition::Ending,
        _ if is_writing_dump(peer) => Condition::Ending,
        // A paused process counts as healthy: it was healthy when the pause began, and it cannot
        // return from a signal handler while paused.
        _ if peer.pause.is_paused() => Condition::Healthy,
        Condition::Healthy | Condition::Unknown if is_suspect(peer) => Condition::Suspect,
        other => other,
    };
    let mut since = peer.life.ending_since.lock();
    *since = (!matches!(condition, Condition::Healthy | Condition::Unknown))
        .then(|| since.unwrap_or_else(Instant::now));
    condition
}

/// Whether an Erlang node has its crash dump open.
fn is_writing_dump(peer: &Incarnation) -> bool {
    let Some(dump) = peer.erlang.dump().and_then(|dump| dump.canonicalize().ok()) else {
        return false;
    };
    os::written_files(peer.process.pid)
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
fn is_suspect(peer: &Incarnation) -> bool {
    peer.crash_site.announced_within(LOOK_AT_CRASH).is_some()
        || peer.erlang.dump().is_some()
        || peer.link.probe.lock().is_in_doubt()
        || peer.link.behind_prefix.lock().is_some_and(is_ending)
        || has_announced_end(peer)
}

/// Whether the process has printed a report that may end it. A panic hook may also abort the
/// process after any panic, once it has printed the backtrace, and the process is busy until then.
fn has_announced_end(peer: &Incarnation) -> bool {
    let (may_end, may_be_panicking) = {
        let announcements = peer.console.announcements.lock();
        (announcements.may_end(), announcements.may_be_panicking())
    };
    may_end || may_be_panicking && peer.process.busy().is_some()
}
