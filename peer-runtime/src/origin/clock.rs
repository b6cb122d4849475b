//! The faults of a peer's wall clock.

use std::time::{Duration, SystemTime};

use peer_node::diag::error::{Error, ErrorKind};
use peer_report::facts::clock_fault::ClockFault;

use super::peer::Peer;
use crate::faults::clock::WallClock;

/// The wall clock of a peer that has the option [`clock`](crate::StartOptions::clock), and of all its descendants.
/// Needs the feature `faults`. OTP has no such type.
///
/// Jumps add up, also with a drift and a strobe. Faults last until [`heal`](Self::heal), even across a restart.
/// The peer may be paused or down meanwhile.
///
/// **The monotonic clock stays real**, and with it `Instant` and sleeps.
///
/// ```no_run
/// use peer::prelude::*;
/// # #[remote] fn holds_lease() -> bool { false }
/// #[peer_test(nodes = 1, clocks)]
/// async fn a_lease_expires(nodes: Nodes) -> peer::Result {
///     nodes[0].clock().advance(Duration::from_secs(60)).await?;
///     assert!(!nodes[0].call(holds_lease, ()).await?);
///     Ok(())
/// }
/// # fn main() {}
/// ```
///
/// # What follows the clock
///
/// | the program uses | result |
/// |---|---|
/// | `time`, `gettimeofday`, and `clock_gettime` with `CLOCK_REALTIME`, `CLOCK_REALTIME_COARSE` or `CLOCK_TAI` | the peer's time, also as a direct system call |
/// | a wall-clock deadline of a condition variable, semaphore, mutex or other futex, of `clock_nanosleep`, or of a timerfd | ends by the peer's clock; a jump moves the end |
/// | a wall-clock deadline of a POSIX timer, message queue, priority-inheriting mutex, `futex_wait` or `futex_waitv`; `adjtimex`; `CLOCK_REALTIME_ALARM` | the true time, and a warning |
/// | io_uring, in which `peer` cannot see whether there are wall-clock deadlines | the true time, and a warning |
/// | an absolute timerfd with an interval or with `TFD_TIMER_CANCEL_ON_SET` | only its first expiry follows the clock, and a warning |
/// | a running timerfd whose first descriptor is closed after `dup` or `fork` | later jumps do not move it |
/// | a call that sets or adjusts the time | fails with `EPERM` even for root, so that no fault reaches the machine |
/// | the times of files and packets | the true time, without a warning |
///
/// These warnings appear only if the clock has had a fault. A test also warns of a fault during which no process read
/// a wrong time or had a wall-clock deadline before the end of the test.
/// All are of the kind [`Warning::Fault`](crate::Warning::Fault).
///
/// # Errors
/// Each change fails with `is_bad_option` if the peer does not have the option `clock`, or if the clock would leave the
/// years 1970 to 2199.
///
/// It also fails, and names the process, if a process of the peer has not got this clock. That happens to a 32-bit
/// program, to an executable that is not readable, and to a program that a debugger or `strace` starts. A process that
/// is not dumpable misses the clock in its deadlines and in the programs that it starts. The error repeats until the
/// peer restarts, and the test also warns.
#[derive(Clone, Debug)]
pub struct Clock(pub(super) Peer);

impl Clock {
    /// Makes the clock jump forward.
    #[doc(alias("jump", "skew", "bump"))]
    pub async fn advance(&self, by: Duration) -> Result<(), Error> {
        self.inject("advance", ClockFault::Advance(by))
    }

    /// Makes the clock jump backward.
    pub async fn set_back(&self, by: Duration) -> Result<(), Error> {
        self.inject("set_back", ClockFault::SetBack(by))
    }

    /// Lets the clock run at `rate` times its true speed from now on, without a jump. At 1.05, it gains 3 s in a minute.
    /// The rate is between 0.001 and 1,000, and replaces the previous one.
    pub async fn drift(&self, rate: f64) -> Result<(), Error> {
        self.inject("drift", ClockFault::Drift(rate))
    }

    /// Makes the clock jump forward by `by` now, back after `period`, forward after another `period`, and so on. This
    /// replaces the previous strobe. The period must not be zero.
    pub async fn strobe(&self, by: Duration, period: Duration) -> Result<(), Error> {
        self.inject("strobe", ClockFault::Strobe { by, period })
    }

    /// Ends all faults of the clock, which jumps to the true time. It does so even if it reports a process that has
    /// missed the clock.
    pub async fn heal(&self) -> Result<(), Error> {
        self.device("heal")?.heal().map_err(|error| error.on(self.0.node()))
    }

    /// Returns the time that the peer would read now. Without the option `clock`, that is the time of this machine.
    pub fn now(&self) -> SystemTime {
        self.0.handle.launch_spec().clock.as_ref().map_or_else(SystemTime::now, |clock| clock.now())
    }

    fn inject(&self, operation: &str, fault: ClockFault) -> Result<(), Error> {
        self.device(operation)?.inject(operation, fault).map_err(|error| error.on(self.0.node()))
    }

    #[doc(hidden)]
    pub fn device(&self, operation: &str) -> Result<&dyn WallClock, Error> {
        self.0.handle.launch_spec().clock.as_deref().ok_or_else(|| {
            Error::new(ErrorKind::BadOption, operation, "the node has no clock of its own").on(self.0.node()).hint(
                "for the test's `nodes`, add `clocks` to `#[peer_test]`; for another peer, add \
                     `clock: true` to `ct_peer!`",
            )
        })
    }
}
