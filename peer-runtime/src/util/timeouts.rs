//! Deadlines, their clock, and the durations that several modules share. Any other duration is beside its use.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use tokio::time::MissedTickBehavior;

use crate::util::mutex::Mutex;
use crate::util::setting;

/// A time-out that never expires. Every function of this crate that takes a time-out accepts it. OTP has `infinity`.
///
/// ```
/// use peer::prelude::*;
/// let options = StartOptions::new().wait_boot(WaitBoot::For(peer::UNLIMITED));
/// assert!(format!("{options}").contains("unlimited"));
/// ```
pub const UNLIMITED: Duration = Duration::MAX;

/// From the start of a peer until it reports `started`.
pub(crate) const BOOT: Duration = Duration::from_secs(15);
/// A call, from its first poll until its reply; also the wait for a message in a mailbox.
pub(crate) const CALL: Duration = Duration::from_secs(5);
/// At a barrier, from an arrival until all others have arrived; less than `TIMETRAP`, since its error says more.
pub(crate) const BARRIER: Duration = Duration::from_secs(30);
/// Until the names of a backtrace are resolved. The first backtrace of a process takes up to a second of work, on a
/// busy machine far longer.
pub(crate) const BACKTRACE: Duration = Duration::from_secs(30);
/// `Shutdown::Halt`: until the halted process is gone; then it is killed.
pub(crate) const HALT: Duration = Duration::from_secs(5);
/// The same for a server, which may close all descriptors as a daemon does, and fail later. Less than [`CALL`].
pub(crate) const EXIT_AFTER_SERVER_LINK: Duration = Duration::from_secs(3);
/// From the failure of a test until the I/O thread has read what had arrived by then; far more than it needs.
pub(crate) const READ: Duration = Duration::from_secs(1);
/// From SIGKILL until a process has ended.
pub(crate) const KILLED: Duration = Duration::from_secs(5);
/// From a request to the keeper until its answer; far more than it needs.
pub(crate) const KEEPER_ANSWER: Duration = Duration::from_secs(15);
/// From an interrupt until all cleanup has ended. Each cleanup gets half of the remaining time.
pub(crate) const INTERRUPT_GRACE: Duration = Duration::from_secs(10);
/// How much earlier than the recorded start of a process its first file may be dated.
#[cfg(feature = "harness")]
pub(crate) const FILE_TIME: Duration = Duration::from_millis(100);
/// After an interrupt: how long the run waits for a thread that blocks, and the least time for each cleanup.
pub(crate) const BLOCKED_INTERRUPTED: Duration = Duration::from_millis(500);
/// The time for a cleanup that starts now, after an interrupt at `at` on the clock of [`now`].
pub(crate) fn interrupt_grace(at: Instant) -> Duration {
    whole_tenths(INTERRUPT_GRACE.saturating_sub(now() - at) / 2).max(BLOCKED_INTERRUPTED)
}
/// Rounds a duration down to tenths of a second, as reports show it.
pub(crate) fn whole_tenths(duration: Duration) -> Duration {
    const TENTH: Duration = Duration::from_millis(100);
    TENTH.saturating_mul(u32::try_from(duration.as_millis() / TENTH.as_millis()).unwrap_or(u32::MAX))
}
/// From the orderly end of a process until the keeper ends its descendants, too.
pub(crate) const LEAVE: Duration = Duration::from_millis(100);
/// Until the next attempt, where no event reports progress: in a keeper, and in a node that waits for its main.
pub(crate) const LOOK_AGAIN: Duration = Duration::from_millis(5);
/// How long an origin may ask the nodes of a failed test what they were doing.
pub(crate) const QUESTIONS: Duration = Duration::from_secs(5);
/// How long a test may take to find out where it waits.
pub(crate) const PLACE: Duration = Duration::from_secs(2);
/// How long a node that crashes waits for its origin to look at it.
pub(crate) const LOOK_AT_CRASH: Duration = Duration::from_secs(5);
/// From the end of a crashed node until its frames have names. Less than [`GONE`], which includes it on another host.
pub(crate) const NAMES: Duration = Duration::from_secs(8);
/// How long a suspect thread or task is watched for progress.
#[cfg(stacks)]
pub(crate) const PROGRESS: Duration = Duration::from_millis(200);
/// How long the threads of a node may take to stop for a look at their stacks.
#[cfg(stacks)]
pub(crate) const STOPPED: Duration = Duration::from_millis(500);
/// From SIGSTOP until the next check of processes that still run, if no new one was found.
pub(crate) const STOP_POLL: Duration = Duration::from_millis(1);
/// From SIGSTOP until a paused peer and all its descendants are stopped.
pub(crate) const PAUSED: Duration = Duration::from_secs(5);
/// From the end of a process until everything below it has ended; the keeper gives up after [`KILLED`].
pub(crate) const GONE: Duration = Duration::from_secs(10);
/// A program's TCP port: until it has answered one attempt to connect.
pub(crate) const ANSWER: Duration = Duration::from_secs(1);
/// After a TCP connection could not be accepted: until the next attempt.
pub(crate) const ACCEPT_AGAIN: Duration = Duration::from_millis(10);
/// In a halting node: until all queued messages are sent.
pub(crate) const LAST_WORDS: Duration = Duration::from_secs(2);
/// Erlang distribution: until EPMD has answered a request.
pub(crate) const EPMD: Duration = Duration::from_secs(5);
/// Erlang distribution: how long a connected node may be silent, within a quarter. OTP's `net_ticktime`.
const TICKTIME: Duration = Duration::from_secs(60);
/// The shortest `net_ticktime` that OTP takes.
pub(crate) const SHORTEST_TICKTIME: Duration = Duration::from_secs(4);
/// Between two heartbeats, on connections that can be half-open.
const HEARTBEAT: Duration = Duration::from_secs(5);
/// The same while a debugger may stop nodes: effectively never.
const HEARTBEAT_DEBUGGED: Duration = Duration::from_secs(24 * 60 * 60);
/// The environment variable that sets [`HEARTBEAT`], in milliseconds. Only the tests of this project use it.
const HEARTBEAT_MS: &str = "PEER_INTERNAL_HEARTBEAT_MS";
/// How many heartbeats may be missed before the link counts as lost.
pub(crate) const HEARTBEATS_MISSED: u32 = 3;
/// From the start of a test until the first, the second and the third report that it is still running.
pub(crate) const LONG_TEST: [Duration; 3] = [Duration::from_secs(10), Duration::from_secs(30), Duration::from_secs(60)];
/// After the last of [`LONG_TEST`]: between two further reports.
pub(crate) const LONG_TEST_EACH: Duration = Duration::from_secs(60);
/// When the next report of a long test is due, after `reports` of them: [`LONG_TEST`], and then [`LONG_TEST_EACH`].
pub(crate) fn long(reports: u32) -> Duration {
    let [first, second, third] = LONG_TEST;
    match reports {
        0 => first,
        1 => second,
        more => third.saturating_add(LONG_TEST_EACH.saturating_mul(more - 2)),
    }
}
/// How long all bundles are kept, even if there are more than ten runs: one may still be running.
#[cfg(feature = "harness")]
pub(crate) const BUNDLES_KEPT: Duration = Duration::from_secs(60 * 60);

/// How often the I/O thread reads the clock of all deadlines.
const TICK: Duration = Duration::from_millis(250);
/// The longest time between two readings of that clock on a busy machine. After a longer time, this process was
/// stopped.
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

/// The clock of all deadlines. It stops while this process is stopped, for example by Ctrl-Z or a debugger.
#[derive(Debug)]
struct Clock {
    /// When it was last read; `None` in a process without an I/O thread, where it equals the clock of the machine.
    looked: Option<Instant>,
    stood_still: Duration,
}

static CLOCK: Mutex<Clock> = Mutex::new(Clock { looked: None, stood_still: Duration::ZERO });

/// The time on the clock of all deadlines.
pub(crate) fn now() -> Instant {
    let mut clock = CLOCK.lock();
    let now = Instant::now();
    if let Some(looked) = clock.looked {
        let since = now.saturating_duration_since(looked);
        if since > BETWEEN_LOOKS {
            // One `TICK` counts, so that deadlines pass even if the process hardly ever gets a processor.
            clock.stood_still += since - TICK;
        }
        clock.looked = Some(now);
    }
    now - clock.stood_still
}

/// Reads the clock of all deadlines regularly, for as long as the I/O thread runs.
pub(crate) async fn keep_clock() {
    CLOCK.lock().looked = Some(Instant::now());
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        now();
    }
}

/// A time on the clock of [`now`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deadline(Option<Instant>);

impl Deadline {
    /// The deadline `timeout` from now. There is none for [`UNLIMITED`], and for a duration that is too long for the
    /// clock.
    pub(crate) fn after(timeout: Duration) -> Self {
        if timeout == UNLIMITED { Self(None) } else { Self(now().checked_add(timeout)) }
    }

    /// The deadline of a limit that a test can set. It never passes if a debugger will stop a node.
    pub(crate) fn of_user(limit: Duration) -> Self {
        Self::after(if debugged().is_some() { UNLIMITED } else { limit })
    }

    pub(crate) fn at(instant: Option<Instant>) -> Self {
        Self(instant)
    }

    pub(crate) fn instant(self) -> Option<Instant> {
        self.0
    }

    /// The remaining time; [`UNLIMITED`] if there is no deadline.
    pub(crate) fn left(self) -> Duration {
        self.0.map_or(UNLIMITED, |at| at.saturating_duration_since(now()))
    }

    /// Completes when the deadline has passed; needs the I/O thread's timer.
    pub(crate) async fn passed(self) {
        while !self.left().is_zero() {
            let _ = tokio::time::timeout(self.left(), std::future::pending::<()>()).await; // It always times out.
        }
        // Data that has arrived is read first. After this process was stopped, the kernel reports data one turn later
        // than the timer.
        tokio::task::yield_now().await;
    }
}

/// A duration in seconds, with one decimal: `12.3s`.
pub(crate) fn tenths(duration: Duration) -> String {
    format!("{:.1}s", duration.as_secs_f64())
}

/// The node that a debugger will stop: `PEER_DEBUG` is a part of its name. [`Deadline::of_user`] has no limits then.
pub(crate) fn debugged() -> Option<&'static str> {
    static DEBUGGED: LazyLock<Option<String>> =
        LazyLock::new(|| setting::text("PEER_DEBUG").filter(|part| !setting::is_off(part)));
    DEBUGGED.as_deref()
}

/// The time between two heartbeats: [`HEARTBEAT`], unless a test sets another one.
pub(crate) fn heartbeat() -> Duration {
    if debugged().is_some() { HEARTBEAT_DEBUGGED } else { beat() }
}

/// The default `net_ticktime`: [`TICKTIME`], unless a debugger may hold a node.
pub(crate) fn ticktime() -> Duration {
    if debugged().is_some() { HEARTBEAT_DEBUGGED } else { TICKTIME }
}

/// The time after which a side that does not wait for heartbeats itself sends one.
pub(crate) fn beat() -> Duration {
    let asked = std::env::var(HEARTBEAT_MS).ok().and_then(|text| text.parse().ok());
    asked.filter(|millis| *millis > 0).map_or(HEARTBEAT, Duration::from_millis)
}

/// A duration for people: `5s`, `250ms`, `unlimited`.
pub(crate) fn display(duration: Duration) -> String {
    if duration == UNLIMITED { "unlimited".to_owned() } else { format!("{duration:?}") }
}
