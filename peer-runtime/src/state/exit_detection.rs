//! Detects that the process of a peer has begun to exit, before the exit status arrives.
//!
//! A stop or a kill must not hide a crash that has already begun. So `examine` checks the process
//! before each request. It combines what the kernel shows with the signs that the origin has seen,
//! such as a printed panic, and repeats the check while the process seems to be exiting.
//!
//! An error that a busy process is about to report shows no sign yet. So a stop also waits briefly
//! until the process is idle.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{CALL_TIMEOUT, CRASH_INSPECTION_TIMEOUT, Deadline};
use peer_inspect::{CheckDepth, Condition};
use peer_node::protocol::wire::message::{self, ToPeer};

use super::catch_up;
use super::incarnation::Incarnation;
use crate::link::pending_calls::CallInFlight;
use crate::options::Connection;
use crate::options::peer_kind::PeerKind;
use crate::os;
use crate::os::process_facts::PtraceStopMeaning;
use crate::verdicts::announcements::SERVER_RESET_TIMEOUT;
use crate::verdicts::pending_warning::WarningMessage;

/// Interval between two checks of a process that seems to be exiting. Polling is needed because no
/// event reports that a signal handler has returned.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Maximum number of additional checks after the deadline has passed.
const MAX_EXTRA_CHECKS: u32 = 10;

/// How much CPU time a process that is never idle may use before it is stopped. Unlike a time-out,
/// this limit does not depend on the load of the machine.
const IDLE_WAIT_CPU_LIMIT: Duration = Duration::from_millis(500);
/// How long a stop waits at most for processes to become idle.
const IDLE_WAIT_TIMEOUT: Duration = Duration::from_secs(2);
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// How much CPU time a cast may still use before its node is stopped.
const DETACHED_CALL_CPU_LIMIT: Duration = Duration::from_millis(30);

/// How many checks in a row must find a node idle. One check can miss the work while a thread hands
/// it to another.
const REQUIRED_IDLE_CHECKS: u32 = 2;

/// Waits until these processes are idle, and until those that then have announced their end are
/// gone.
///
/// A server that dies of an exception or an error closes its connections first, and reports the
/// error afterwards. If the test stopped it in between, the stop would hide the error. A kill does
/// not wait, because it is meant to interrupt work.
pub(crate) async fn wait_until_idle(peers: &[&Incarnation]) {
    let idle_deadline = Deadline::after(IDLE_WAIT_TIMEOUT);
    let exit_deadline = Deadline::after(IDLE_WAIT_TIMEOUT + CRASH_INSPECTION_TIMEOUT);
    let reset_deadline = Deadline::after(IDLE_WAIT_TIMEOUT + SERVER_RESET_TIMEOUT);

    // Skip a node without `main`, which has no code whose return could end it. Read the CPU times
    // of all other peers first, so that their limits run concurrently.
    let cpu_times: Vec<_> = peers
        .iter()
        .filter(|peer| peer.identity.kind != PeerKind::Node)
        .map(|peer| (peer, peer.process.cpu_time_if_busy()))
        .collect();

    for (peer, cpu_time_before) in cpu_times {
        // A process that was idle has no CPU time here.
        if let Some(cpu_time) = cpu_time_before {
            wait_while_busy(peer, cpu_time + IDLE_WAIT_CPU_LIMIT, idle_deadline).await;
        }
        // Read what the process has printed meanwhile, which may announce its end.
        catch_up::with_arrived_input(&[peer]).await;

        let may_end = || !has_passed(exit_deadline) && has_announced_end(peer);
        // In a *reset*, a server such as PostgreSQL has lost a child, and has yet to show whether
        // it survives that.
        let is_in_reset =
            || !has_passed(reset_deadline) && peer.console.announcements.lock().is_in_reset();
        while !peer.process.has_ended() && (may_end() || is_in_reset()) {
            io_thread::sleep(EXIT_POLL_INTERVAL).await;
        }
    }
}

/// Waits until the process is idle, or until its total CPU time has reached `cpu_limit`.
async fn wait_while_busy(peer: &Incarnation, cpu_limit: Duration, deadline: Deadline) {
    while !has_passed(deadline)
        && let Some(cpu_time) = peer.process.cpu_time_if_busy()
        && cpu_time < cpu_limit
    {
        io_thread::sleep(IDLE_POLL_INTERVAL).await;
    }
}

fn has_passed(deadline: Deadline) -> bool {
    deadline.remaining().is_zero()
}

/// Gives the *detached* calls of these nodes a moment to fail: the casts, and the calls whose
/// callers have stopped waiting. Otherwise, the error of a cast in the last line of a test would
/// race with the stop of its node.
pub(crate) async fn wait_for_detached_calls(peers: &[&Incarnation]) {
    wait_for_destructors(peers).await;

    let deadline = Deadline::after(IDLE_WAIT_TIMEOUT);
    // Read all CPU times first, so that the limits of the nodes run concurrently.
    let cpu_times: Vec<_> = peers
        .iter()
        .filter(|peer| may_have_detached_call(peer))
        .map(|peer| (peer, peer.process.cpu_time_if_busy()))
        .collect();

    for (peer, cpu_time_before) in cpu_times {
        wait_while_calls_run(peer, cpu_time_before, deadline).await;
        // Read the errors that the node has sent meanwhile.
        catch_up::with_arrived_input(&[peer]).await;
    }
}

/// Waits for the objects whose last handles are gone, as long as for a call. In one process, the
/// test would run their destructors, too, and see a panic in them.
pub(crate) async fn wait_for_destructors(peers: &[&Incarnation]) {
    // A drop behind another call waits for that, which may never end.
    let may_end_soon = |call: &CallInFlight| {
        call.name.is_drop && call.waits_for.is_none() && call.elapsed < CALL_TIMEOUT
    };
    let is_dropping = |peer: &&Incarnation| {
        !peer.pause.is_paused() && peer.link.calls.in_flight().iter().any(may_end_soon)
    };

    let deadline = Deadline::after(CALL_TIMEOUT);
    while peers.iter().any(is_dropping) && !has_passed(deadline) {
        io_thread::sleep(IDLE_POLL_INTERVAL).await;
    }
}

/// A cast has no reply, so any cast that the node has ever received may still be running.
fn may_have_detached_call(peer: &Incarnation) -> bool {
    peer.activities.has_cast.load(Ordering::Relaxed) || !peer.link.calls.in_flight().is_empty()
}

/// Waits until the node is idle, or has used [`DETACHED_CALL_CPU_LIMIT`] since it was first seen to
/// be busy. `first_cpu_time` is its CPU time then, if the caller has already found it busy.
async fn wait_while_calls_run(
    peer: &Incarnation,
    mut first_cpu_time: Option<Duration>,
    deadline: Deadline,
) {
    let mut idle_checks = 0;
    while idle_checks < REQUIRED_IDLE_CHECKS && !has_passed(deadline) {
        let Some(cpu_time) = peer.process.cpu_time_if_busy() else {
            idle_checks += 1;
            continue;
        };
        idle_checks = 0;

        let baseline = *first_cpu_time.get_or_insert(cpu_time);
        if cpu_time >= baseline + DETACHED_CALL_CPU_LIMIT {
            return;
        }
        io_thread::sleep(IDLE_POLL_INTERVAL).await;
    }
}

/// Checks the process repeatedly. Returns as soon as the process is healthy, or once it has shown
/// signs of exiting for [`CRASH_INSPECTION_TIMEOUT`]. A process that really is exiting is usually
/// gone before then.
///
/// For a process on another host, the relay performs each check.
pub(crate) async fn examine(peer: &Incarnation, depth: CheckDepth) -> Condition {
    // First handle pending I/O, because the console or the connection may have reported a crash a
    // moment ago.
    io_thread::read_pending_input().await;
    probe_link(peer);

    let mut deadline = Deadline::after(CRASH_INSPECTION_TIMEOUT);
    let mut has_seen_handler = false;
    let mut extra_checks_left = MAX_EXTRA_CHECKS;
    loop {
        let os_condition = peer.process.query_condition(depth).await;
        // Handle what has arrived during the check. A relay may send output with its answer. And a
        // thread that is inside a system call keeps a closed pipe open, possibly until the check
        // makes that thread stop.
        io_thread::read_pending_input().await;
        peer.link.streams.handle_arrived().await;
        let condition = update_condition(peer, os_condition);

        // Restart the deadline when the process is first seen in a crash handler. An earlier sign
        // of a crash may have used up part of `CRASH_INSPECTION_TIMEOUT`, and the handler should
        // get the full time to finish.
        if matches!(condition, Condition::InCrashHandler(_)) && !has_seen_handler {
            has_seen_handler = true;
            deadline = Deadline::after(CRASH_INSPECTION_TIMEOUT);
        }
        // The time for a core file does not count either. It has a limit of its own.
        if peer.process.is_writing_core() {
            deadline = Deadline::after(CRASH_INSPECTION_TIMEOUT);
        }

        let is_overdue = has_passed(deadline);
        // Retry after the deadline in one case: an earlier check found a thread in a crash handler,
        // and this check is inconclusive (`Suspect`) only because it could not stop that thread to
        // inspect it.
        let deserves_retry =
            has_seen_handler && os_condition == Condition::Suspect && extra_checks_left > 0;
        let gives_up = is_overdue && !deserves_retry;
        if !seems_to_exit(condition) || gives_up {
            warn_if_inconclusive(peer, os_condition, condition);
            return condition;
        }

        if is_overdue {
            extra_checks_left -= 1;
        }
        Deadline::after(EXIT_POLL_INTERVAL).wait().await;
    }
}

fn seems_to_exit(condition: Condition) -> bool {
    !matches!(condition, Condition::Healthy | Condition::Unknown)
}

/// Raises a warning if the last check has not shown whether the process is crashing. That check
/// gave `os_condition`, which [`update_condition`] turned into `condition`.
fn warn_if_inconclusive(peer: &Incarnation, os_condition: Condition, condition: Condition) {
    let why = match (os_condition, condition) {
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
        // The check was conclusive, or a printed report explains the suspicion.
        _ => return,
    };

    let node = peer.identity.name.to_string();
    peer.incidents()
        .raise_warning(WarningMessage::NotInspected { node, why });
}

/// Pings a node whose console has closed, to find out whether its TCP connection is still open.
pub(crate) fn probe_link(peer: &Incarnation) {
    let link = &peer.link;
    let is_tcp = matches!(
        peer.identity.options.connection,
        Connection::Tcp(_) | Connection::TcpAt(..)
    );
    let answers_pings = peer.identity.kind != PeerKind::Erlang && link.hello.get().is_some();
    if !is_tcp || !answers_pings {
        return;
    }

    let try_send_ping = || {
        // A suspended process cannot answer.
        if peer.pause.is_paused() || peer.process.is_stopped() {
            return false;
        }
        link.outbox.send(&message::to_frame(&ToPeer::Ping))
    };
    link.probe.lock().probe(try_send_ping);
}

/// Checks once whether the process seems to be exiting. If so, records the current time as the
/// start of the exit, unless an earlier time is already recorded. Can be called from any thread.
pub fn check_for_exit(peer: &Incarnation) -> bool {
    let condition = update_condition(peer, peer.process.condition(CheckDepth::Gentle));
    seems_to_exit(condition)
}

/// Like [`check_for_exit`], but true only if the process cannot recover.
pub fn is_dying(peer: &Incarnation) -> bool {
    update_condition(peer, peer.process.condition(CheckDepth::Gentle)) == Condition::Ending
}

/// Combines `os_condition` with what the origin itself knows, such as whether the peer is paused.
/// Also records when the process stopped being healthy.
fn update_condition(peer: &Incarnation, os_condition: Condition) -> Condition {
    let condition = match os_condition {
        Condition::Ending => Condition::Ending,
        _ if is_writing_dump(peer) => Condition::Ending,
        // A paused process counts as healthy: it was healthy when the pause began, and it cannot
        // return from a signal handler while paused.
        _ if peer.pause.is_paused() => Condition::Healthy,
        Condition::Healthy | Condition::Unknown if shows_crash_signs(peer) => Condition::Suspect,
        other => other,
    };

    let mut ending_since = peer.lifecycle.ending_since.lock();
    if seems_to_exit(condition) {
        ending_since.get_or_insert_with(Instant::now);
    } else {
        *ending_since = None;
    }

    condition
}

/// Whether an Erlang node has its crash dump open.
fn is_writing_dump(peer: &Incarnation) -> bool {
    let Some(dump) = peer.erlang.existing_crash_dump() else {
        return false;
    };
    let Ok(dump) = dump.canonicalize() else {
        return false;
    };

    os::files_open_for_writing(peer.process.pid)
        .iter()
        .any(|file| file.path == dump)
}

/// Whether the kernel shows that a node behind a command prefix is crashing or exiting.
fn is_crashing_or_exiting(pid: u32) -> bool {
    os::awaits_crash_signal(pid, PtraceStopMeaning::Nothing)
        || os::is_dumping_core(pid)
        || os::processes::is_exiting(pid)
}

/// Whether there is any sign of a crash. None of these signs is proof: a server may survive a
/// fault, and a child process may have printed the panic or written the dump.
fn shows_crash_signs(peer: &Incarnation) -> bool {
    let crash_notice_at = peer.crash_site.announced_within(CRASH_INSPECTION_TIMEOUT);
    if crash_notice_at.is_some() || peer.erlang.existing_crash_dump().is_some() {
        return true;
    }

    // The console has closed, and the node has not answered the ping that followed.
    if peer.link.probe.lock().is_awaiting_reply() {
        return true;
    }

    let pid_behind_prefix = &peer.link.pid_behind_prefix;
    if pid_behind_prefix.lock().is_some_and(is_crashing_or_exiting) {
        return true;
    }

    has_announced_end(peer)
}

/// Whether the process has recently printed a report that may end it. Any other recent panic counts
/// too while the process is busy, because the panic hook may still be printing the backtrace, and
/// may abort the process afterwards.
fn has_announced_end(peer: &Incarnation) -> bool {
    let announcements = peer.console.announcements.lock();
    let may_end = announcements.may_end();
    let may_be_panicking = announcements.may_be_panicking();
    drop(announcements);

    may_end || (may_be_panicking && peer.process.cpu_time_if_busy().is_some())
}
