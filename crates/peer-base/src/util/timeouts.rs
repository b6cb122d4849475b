//! The durations that several modules share. Other durations are defined where they are used.
//!
//! The submodule `deadline` has [`Deadline`], and the clock on which time limits are measured.

mod deadline;

use std::time::{Duration, Instant};

pub(crate) use self::deadline::run_deadline_clock;
pub use self::deadline::{Deadline, UNLIMITED, debugged_node, now, set_clock_source};
use crate::util::setting;

/// How long a peer may take from its start until it reports `started`.
pub const BOOT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a remote call may take, from the first poll of its future until the reply arrives. This
/// is also the time-out for receiving a message from a mailbox.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a test waits for the end of an object whose last handle it has dropped.
pub const DESTRUCTOR_TIMEOUT: Duration = CALL_TIMEOUT;
/// How long a participant waits at a barrier for all others to arrive. This is shorter than the
/// time limit of a whole test (`DEFAULT_TIMETRAP`), since the barrier's error is more informative.
pub const BARRIER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long resolving the symbols of a backtrace may take, for a panic, a crash or a hang. The
/// first backtrace of a process needs up to a second, and far longer on a busy machine.
pub const BACKTRACE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long `Shutdown::Halt` waits for the process to exit before killing it.
pub const HALT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a server may take to exit after its control connection has closed. A server may close
/// all its descriptors, as a daemon does, and fail only later. This delay lets the origin see the
/// exit status of such a failure. It must be shorter than [`CALL_TIMEOUT`].
pub const SERVER_EXIT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the I/O thread may take to read the pending input after a test has failed. Reading
/// normally takes far less time.
pub const PENDING_INPUT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a process may take to exit after SIGKILL.
pub const SIGKILL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the keeper may take to answer a request. An answer normally takes far less time.
pub const KEEPER_ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

/// The total time for all cleanup after an interrupt. Each cleanup step gets half of the remaining
/// time.
pub const INTERRUPT_GRACE: Duration = Duration::from_secs(10);
/// How long the harness waits for a blocked test thread after an interrupt. This is also the
/// minimum time limit of each cleanup step.
pub const MIN_INTERRUPT_GRACE: Duration = Duration::from_millis(500);

/// Returns the time limit for a cleanup step that starts now. `interrupted_at` is a time on the
/// clock of [`now`].
pub fn interrupt_grace(interrupted_at: Instant) -> Duration {
    let remaining = INTERRUPT_GRACE.saturating_sub(now() - interrupted_at);
    round_down_to_tenths(remaining / 2).max(MIN_INTERRUPT_GRACE)
}

/// The delay between the orderly exit of a process and the moment when the keeper kills its idle
/// descendants.
pub const DESCENDANT_GRACE: Duration = Duration::from_millis(100);
/// The polling interval for conditions that have no notification. It is used in the keeper, and in
/// a node that waits for its `main`.
pub const CONDITION_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long an origin may spend asking the nodes of a failed test what they were doing.
pub const NODE_QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a test may take to report the source location at which it is waiting.
pub const WAIT_LOCATION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a crashing node waits for its origin to inspect it.
pub const CRASH_INSPECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the threads of a crashing process may take to stop for its core file.
pub const CORE_THREAD_STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long writing the core file of a crashing process may take.
pub const CORE_WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a suspect thread or task is watched for progress.
pub const PROGRESS_WINDOW: Duration = Duration::from_millis(200);
/// How long the threads of a node may take to stop so that their stacks can be captured.
pub const THREAD_STOP_TIMEOUT: Duration = Duration::from_millis(500);

/// The delay before checking again on processes that still run after SIGSTOP. It applies only if
/// the previous check found no new process.
pub const STOP_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// How long a paused peer and all its descendants may take to stop after SIGSTOP.
pub const PAUSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the descendants of a process may take to exit after the process itself has exited. The
/// keeper itself stops waiting for them earlier, after [`SIGKILL_TIMEOUT`].
pub const DESCENDANTS_EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an origin or a relay may take to report that an exited process is gone. Both wait for
/// the descendants of the process, and symbolize the stack of a crash.
pub const EXIT_REPORT_TIMEOUT: Duration =
    DESCENDANTS_EXIT_TIMEOUT.saturating_add(BACKTRACE_TIMEOUT);

/// The time-out for one attempt to connect to a peer's TCP port.
pub const PORT_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before `accept` is retried after it has failed on a TCP listener.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);
/// How long a halting node may take to send all its queued messages.
pub const HALT_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// How long EPMD, the Erlang port mapper, may take to answer a request.
pub const EPMD_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a node may stay silent on an Erlang distribution connection before it counts as down.
/// The actual limit varies by up to 25%. This is OTP's `net_ticktime`.
const TICKTIME: Duration = Duration::from_secs(60);
/// The shortest `net_ticktime` that OTP accepts.
pub const SHORTEST_TICKTIME: Duration = Duration::from_secs(4);

/// The interval between heartbeats on connections that can become half-open.
const HEARTBEAT: Duration = Duration::from_secs(5);
/// The heartbeat interval while a debugger may stop nodes. It is so long that heartbeats are
/// effectively off.
const HEARTBEAT_DEBUGGED: Duration = Duration::from_secs(24 * 60 * 60);
/// The environment variable that sets `HEARTBEAT`, in milliseconds. Only the tests of this project
/// use it.
const HEARTBEAT_VARIABLE: &str = "PEER_INTERNAL_HEARTBEAT_MS";
/// How many heartbeats may be missed before the link counts as lost.
pub const MAX_MISSED_HEARTBEATS: u32 = 3;

/// The running times at which the harness prints its first three notices that a test is still
/// running.
pub(crate) const LONG_TEST_NOTICES: [Duration; 3] = [
    Duration::from_secs(10),
    Duration::from_secs(30),
    Duration::from_secs(60),
];
/// The interval between further notices, after the last one in `LONG_TEST_NOTICES`.
pub(crate) const LONG_TEST_NOTICE_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the running time at which the next notice about a long test is due. The schedule is
/// `LONG_TEST_NOTICES`, and then one notice every `LONG_TEST_NOTICE_INTERVAL`.
pub fn next_long_test_notice(notices_so_far: u32) -> Duration {
    let [first, second, third] = LONG_TEST_NOTICES;
    match notices_so_far {
        0 => first,
        1 => second,
        _ => {
            let intervals_after_third = notices_so_far - 2;
            third.saturating_add(LONG_TEST_NOTICE_INTERVAL.saturating_mul(intervals_after_third))
        }
    }
}

/// The tolerance for comparing a file's modification time with the recorded start time of a
/// process.
pub const FILE_TIME_TOLERANCE: Duration = Duration::from_millis(100);
/// The minimum time for which a bundle (the saved files of a failed test) is kept. This applies
/// even if more than ten runs are stored, since the bundle's run may still be in progress.
pub const MIN_BUNDLE_RETENTION: Duration = Duration::from_secs(60 * 60);

/// Returns [`KEEPER_ANSWER_TIMEOUT`], extended by `PEER_TIMETRAP_FACTOR`.
pub fn keeper_answer_timeout() -> Duration {
    setting::extend_limit(KEEPER_ANSWER_TIMEOUT)
}

/// Returns the time between two heartbeats. This is `HEARTBEAT`, unless a test overrides it or
/// `PEER_DEBUG` is set.
pub fn heartbeat_interval() -> Duration {
    if debugged_node().is_some() {
        HEARTBEAT_DEBUGGED
    } else {
        heartbeat_send_interval()
    }
}

/// Returns the default `net_ticktime`. This is `TICKTIME`, or a much longer time if `PEER_DEBUG` is
/// set, since a debugger may then pause a node.
pub fn ticktime() -> Duration {
    if debugged_node().is_some() {
        HEARTBEAT_DEBUGGED
    } else {
        TICKTIME
    }
}

/// Returns the heartbeat interval, ignoring `PEER_DEBUG`. It is used by an end of a connection that
/// sends heartbeats but does not wait for any.
pub fn heartbeat_send_interval() -> Duration {
    let text = std::env::var(HEARTBEAT_VARIABLE).unwrap_or_default();
    match text.parse() {
        Ok(millis) if millis > 0 => Duration::from_millis(millis),
        _ => HEARTBEAT,
    }
}

/// Rounds a duration down to tenths of a second, as reports show it.
pub fn round_down_to_tenths(duration: Duration) -> Duration {
    const TENTH: Duration = Duration::from_millis(100);
    let tenths = duration.as_millis() / TENTH.as_millis();
    TENTH.saturating_mul(u32::try_from(tenths).unwrap_or(u32::MAX))
}

/// A duration in seconds, with one decimal: `12.3s`.
pub fn format_tenths(duration: Duration) -> String {
    format!("{:.1}s", duration.as_secs_f64())
}

/// Formats a duration for display: `5s`, `250ms`, `unlimited`.
pub fn format_duration(duration: Duration) -> String {
    if duration == UNLIMITED {
        "unlimited".to_owned()
    } else {
        format!("{duration:?}")
    }
}
