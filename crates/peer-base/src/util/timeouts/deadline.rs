//! Deadlines, and the clock on which they are measured.
//!
//! A time limit must not expire just because the user has suspended this process. So the I/O thread
//! reads the clock at short intervals, and the clock leaves out any long gap between two readings.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use tokio::time::MissedTickBehavior;

use crate::util::mutex::Mutex;
use crate::util::setting;

/// A time-out that never expires, like OTP's `infinity`. Every function of this crate that takes a
/// time-out accepts this value.
///
/// Calls, barriers and waits for output take their limit with `.timeout(limit)`. `recv` has the
/// variant `recv_within`. `eventually` and `agree` have no default, and always take a limit. The
/// `timetrap` of the test applies in addition to all of these.
///
/// ```
/// use peer::prelude::*;
/// let options = StartOptions::new().wait_boot(WaitBoot::For(peer::UNLIMITED));
/// assert!(format!("{options}").contains("unlimited"));
/// ```
pub const UNLIMITED: Duration = Duration::MAX;

/// How often the I/O thread reads the deadline clock.
const TICK: Duration = Duration::from_millis(250);
/// The longest expected gap between two readings of the deadline clock, even on a busy machine. A
/// longer gap means that this process was stopped.
const MAX_READING_GAP: Duration = Duration::from_secs(1);

/// The deadline clock, against which all deadlines are measured. It does not advance while this
/// process is suspended, for example by Ctrl-Z or a debugger.
#[derive(Debug)]
struct DeadlineClock {
    /// When the clock was last read. `None` in a process without an I/O thread, where this clock
    /// equals the machine's clock.
    last_read: Option<Instant>,
    suspended_time: Duration,
    /// Reads the time of the machine.
    source: fn() -> Instant,
}

static CLOCK: Mutex<DeadlineClock> = Mutex::new(DeadlineClock {
    last_read: None,
    suspended_time: Duration::ZERO,
    source: Instant::now,
});

/// Replaces the source of the deadline clock. A node calls this, because its `Instant` can skip,
/// and the time limits of this library keep the true time.
///
/// The timers of the I/O thread may then expire early, so each wait checks its deadline again.
pub fn set_clock_source(source: fn() -> Instant) {
    CLOCK.lock().source = source;
}

/// Returns the current time on the deadline clock.
pub fn now() -> Instant {
    let mut clock = CLOCK.lock();
    let now = (clock.source)();

    if let Some(last_read) = clock.last_read {
        let gap = now.saturating_duration_since(last_read);
        if gap > MAX_READING_GAP {
            // The process was suspended, so leave the gap out of the clock, except for one `TICK`.
            // Counting that tick lets deadlines pass eventually, even if the process rarely gets
            // processor time.
            clock.suspended_time += gap - TICK;
        }
        clock.last_read = Some(now);
    }

    now - clock.suspended_time
}

/// Reads the deadline clock regularly, for as long as the I/O thread runs. A long gap between two
/// readings then shows that this process was suspended.
pub(crate) async fn run_deadline_clock() {
    let source = CLOCK.lock().source;
    CLOCK.lock().last_read = Some(source());
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        now();
    }
}

/// A time on the clock of [`now`], or `None` for a deadline that never passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline(Option<Instant>);

impl Deadline {
    /// Returns the deadline that is `timeout` from now. The deadline never passes if `timeout` is
    /// [`UNLIMITED`], or if it would overflow the clock.
    pub fn after(timeout: Duration) -> Self {
        if timeout == UNLIMITED {
            Self(None)
        } else {
            Self(now().checked_add(timeout))
        }
    }

    /// Returns the deadline for a time limit that a test can configure. The deadline never passes
    /// if `PEER_DEBUG` selects a node for debugging.
    pub fn after_unless_debugging(limit: Duration) -> Self {
        if debugged_node().is_some() {
            Self(None)
        } else {
            Self::after(limit)
        }
    }

    pub fn at(instant: Option<Instant>) -> Self {
        Self(instant)
    }

    pub fn instant(self) -> Option<Instant> {
        self.0
    }

    /// The remaining time; [`UNLIMITED`] if there is no deadline.
    pub fn remaining(self) -> Duration {
        self.0.map_or(UNLIMITED, |instant| {
            instant.saturating_duration_since(now())
        })
    }

    /// Completes when the deadline has passed; needs the I/O thread's timer.
    pub async fn wait(self) {
        self.wait_without_yield().await;
        // Yield, so that data that has already arrived is read first. When this process resumes
        // after a suspension, the runtime notices the expired timer one iteration before it notices
        // such data.
        tokio::task::yield_now().await;
    }

    /// Like [`wait`](Self::wait), without the yield. Only the caller's runtime ends a yield,
    /// and `block_on` may be blocking that runtime.
    pub(crate) async fn wait_without_yield(self) {
        while !self.remaining().is_zero() {
            // The future never completes, so this is a sleep. The deadline clock may stand still
            // meanwhile, so the loop checks it again.
            let _ = tokio::time::timeout(self.remaining(), std::future::pending::<()>()).await;
        }
    }
}

/// Returns the value of `PEER_DEBUG`. The value selects the node to debug, by a substring of the
/// node's name. While the variable is set, the deadlines of [`Deadline::after_unless_debugging`]
/// never pass.
pub fn debugged_node() -> Option<&'static str> {
    static DEBUGGED: LazyLock<Option<String>> =
        LazyLock::new(|| setting::read_text("PEER_DEBUG").filter(|part| !setting::is_off(part)));
    DEBUGGED.as_deref()
}
