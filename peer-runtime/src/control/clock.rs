//! The clock of a peer: skipped time, and the faults of its wall clock.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peer_node::diag::error::{DetailedKind, Error};
use peer_report::facts::clock_fault::ClockFault;

use super::peer::Peer;
use super::run_turns;
use crate::faults::clock::{ClockDevice, ClockSkip};

/// The clock of a peer that has the option [`clock`](crate::StartOptions::clock), and of all its
/// descendants. Needs the feature `faults`. OTP has no such type.
///
/// [`skip`](Self::skip) and [`run_for`](Self::run_for) let time pass, also for `Instant` and for
/// sleeps. The other methods are faults of the wall clock alone. Jumps add up, also with a drift
/// and a strobe, and last until [`heal`](Self::heal). All changes last over a restart, and the peer
/// may be paused or down meanwhile.
///
/// ```test_harness,no_run
/// use peer::prelude::*;
/// # #[remote] fn holds_lease() -> bool { false }
/// #[peer_test(nodes = 1, clocks)]
/// async fn a_lease_expires(nodes: Nodes) -> peer::Result {
///     nodes[0].clock().skip(Duration::from_secs(60)).await?;
///     assert!(!nodes[0].call(holds_lease, ()).await?);
///     Ok(())
/// }
/// ```
///
/// # What follows the clock
///
/// | the program uses | at a skip | at a fault of the wall clock |
/// |---|---|---|
/// | `time`, `gettimeofday`, and `clock_gettime` with `CLOCK_REALTIME`, its coarse form or `CLOCK_TAI` | follows | follows |
/// | `CLOCK_MONOTONIC`, its raw and coarse forms, and `CLOCK_BOOTTIME` | follows | unaffected |
/// | a wall-clock deadline of a condition variable, semaphore, mutex or other futex, of a sleep, or of a timerfd | follows | follows |
/// | their other time-outs, and those of `epoll_wait`, `poll`, `select`, `sigtimedwait`, `semtimedop` and `io_getevents` | follows | unaffected |
/// | a timerfd with `TFD_TIMER_CANCEL_ON_SET` | follows | a jump cancels it for the threads that exist then; a strobe does so once, and warns |
/// | the interval of a timerfd with a wall-clock deadline | warns | warns |
/// | a deadline of a POSIX timer, message queue, priority-inheriting mutex, `futex_wait` or `futex_waitv`; `adjtimex`; `CLOCK_REALTIME_ALARM` | warns | warns if it is on the wall clock |
/// | `alarm`, and `setitimer` with `ITIMER_REAL` | follows | unaffected |
/// | a running relative POSIX timer; a wait with `SO_RCVTIMEO` or `SO_SNDTIMEO` | warns | unaffected |
/// | io_uring, whose time-outs `peer` cannot see | warns | the true time |
/// | a timerfd with a wall-clock deadline, after its first descriptor is closed | is not moved | is not moved |
/// | the times of files and packets, TCP's timers, and `/proc/uptime` | the true time | the true time |
/// | the processor's cycle counter | the true time, with a note for the crates `quanta`, `minstant` and `fastant` | the true time |
/// | a time limit of `peer` itself, such as that of `recv_within` | the true time | unaffected |
///
/// What warns keeps the true time. These warnings are of the kind
/// [`Warning::Clock`](crate::Warning::Clock), and none appears before the first change. A change
/// that no process has noticed by the end of the test, through a read or a timer, gives a
/// [`Warning::Fault`](crate::Warning::Fault).
///
/// A call that sets or adjusts the time fails with `EPERM` even for root, so that no fault reaches
/// the machine.
///
/// # Errors
/// Each change fails with `ErrorKind::BadOption` if the peer does not have the option `clock`, or
/// if the clock would leave the years 1970 to 2199.
///
/// It also fails, and names the process, if a process of the peer has not got this clock. That
/// happens to a 32-bit program, to an executable that is not readable, in a time namespace, and
/// under a debugger or `strace`. A process that is not dumpable misses the clock in its wall-clock
/// deadlines and in the programs that it starts. The error repeats until the peer restarts, and the
/// test also warns.
///
/// # Limits
/// - A clock needs `ptrace`, so it does not work under `strace -f`. Docker needs
///   `--cap-add SYS_PTRACE` for a server that changes its user or, like Erlang, uses a timerfd.
/// - A process with a signal handler that lacks `SA_RESTART`, such as a shell, Python or Redis,
///   stays traced, even with `PEER_TRACE=0`.
/// - The peer cannot use `sudo`, or give disks or clocks to its own peers. If it installs a seccomp
///   filter, that filter must let the programs that it starts call `time`, `mmap`, `mprotect` and
///   `close`.
/// - After a jump, a timerfd with `TFD_TIMER_CANCEL_ON_SET` slows down its process until that
///   process reads, sets or closes it.
/// - While a `skip` or a `run_for` is in progress, `advance` and the other faults block their async
///   runtime until the current step ends. Await the skip first.
/// - A skip misses the remaining time that an interrupted `nanosleep` stores in a second variable.
///   Where the vDSO cannot read the machine's clock source, a direct system call returns the true
///   monotonic time.
/// - If a process cannot stay traced, a signal handler without `SA_RESTART` can, rarely, make
///   `execve`, `sigaction` or a call for a timer or the time fail with `EINTR`.
/// - A signal with `SA_RESTART` that arrives in the first microseconds of a timed wait does not end
///   that wait.
/// - Where `pidfd_getfd` is refused, a timerfd does not follow, and the time-out of a socket gets
///   no warning.
/// - The SIGALRM of `alarm` and `setitimer` comes from the test process, as its `siginfo_t` shows.
/// - The clock does not follow a jump or a suspension of the machine itself.
#[derive(Clone, Debug)]
pub struct Clock(pub(crate) Peer);

impl Clock {
    /// Lets this time pass at once, on the wall clock and on the monotonic clocks. The sleeps and
    /// time-outs that are then due end, and the others end that much earlier. A periodic task wakes
    /// only once, and may then make up for its missed ticks, as tokio's `interval` does by default;
    /// see [`run_for`](Self::run_for). [`Clocks`] does this for several peers. Nothing undoes a
    /// skip.
    ///
    /// First, the test's other tasks and threads get a turn, so that they send the calls that they
    /// have begun. Before and after the skip, this waits until all threads of the peer sleep and
    /// its requests are answered. So a timer that a call has just started counts, and the work of
    /// an expired one is done. Each of these waits ends after the [patience](Clocks::patience) of
    /// 0.5 s, with a note. A thread that waits for a disk gets 5 s. The real time of these waits
    /// passes for the peer in addition to `by`.
    ///
    /// A thread that is still running at the skip gets one spurious wake-up, or `EINTR`, from its
    /// next wait for an event, so that it reads the clock again. Its next relative sleep or timerfd
    /// takes its whole time.
    ///
    /// The time-outs of requests that are still open expire, too. Those of the test itself do not.
    #[doc(alias("fast_forward", "sleep", "elapse"))]
    pub async fn skip(&self, by: Duration) -> Result<(), Error> {
        Clocks::of([&self.0]).skip(by).await
    }

    /// Like [`skip`](Self::skip), but in steps from one timer to the next, so that an interval
    /// ticks each time.
    ///
    /// The real time of the steps counts as a part of `time`. Dropping the future ends the run
    /// after the present step. Before each step, the test sees the output, the messages and the
    /// exits that the previous step has caused in the peers of the run. So a `select!` with
    /// [`wait_for_line`](Peer::wait_for_line) ends the run at the time of that line. A step does not
    /// wait for a condition that the test polls, as with `eventually`, and it gives the test no turn
    /// while a peer keeps computing.
    ///
    /// # Fast timers
    /// An interval that is shorter than a 4,000th of `time`, which is 0.9 s of an hour, may tick
    /// only once in each such part. It can delay the other timers of its thread by as much. The
    /// test gets a note of that. It gets a warning if the steps exceed a second, and the peers send
    /// data in most of them.
    ///
    /// # Work in progress
    /// Each step waits for the following, for at most the [patience](Clocks::patience) of 2 s.
    ///
    /// - **A computation.** After the patience, each step waits half as long as the previous one.
    ///   If a timer expires meanwhile, the test warns. A thread that runs from the beginning of the
    ///   run to its end causes only a note.
    /// - **A reply** from a server that is not among the [`Clocks`]. A missing reply causes a note.
    ///   It may be a long poll, so the next wait for that server is only two thirds as long. All
    ///   replies of a run together get 15 times the patience. Then the test warns, unless the
    ///   server's replies are as slow as long polls. The waits for data that may not come, such as
    ///   the rest of a reply, together get 10 times the patience, and one step waits at most twice
    ///   the patience for all connections. These two limits end with a note.
    /// - **The frames on a delayed link** of a test network. All of them together get 10 times the
    ///   patience. After either limit, the test warns, and no further step waits for them.
    ///
    /// # Replies that a step cannot see
    /// No socket shows that a reply is missing over UDP, over a Unix socket whose server has read
    /// the request, or after the first part of the reply. In these cases, a step waits for a
    /// quarter of the patience at first, and for less after each wait in vain. It still allows
    /// about twice the time that this server has recently needed. If the reply is slower, **no note
    /// says so**.
    ///
    /// A step does not wait at all for a reply through a pipe or a mailbox. Nor does it wait for a
    /// reply to a UDP socket without `connect`, if another skipped process also has a UDP socket.
    ///
    /// If a server ends its long polls within the patience, they look like slow replies. If the
    /// client also pauses between them, they can use up the whole time that a run has for replies.
    pub async fn run_for(&self, time: Duration) -> Result<(), Error> {
        Clocks::of([&self.0]).run_for(time).await
    }

    /// Makes the wall clock jump forward. This expires nothing that uses `Instant`;
    /// [`skip`](Self::skip) does.
    #[doc(alias("jump", "skew", "bump"))]
    pub async fn advance(&self, by: Duration) -> Result<(), Error> {
        self.inject("advance", ClockFault::Advance(by))
    }

    /// Makes the wall clock jump backward.
    pub async fn set_back(&self, by: Duration) -> Result<(), Error> {
        self.inject("set_back", ClockFault::SetBack(by))
    }

    /// Lets the clock run at `rate` times its true speed from now on, without a jump. At 1.05, it
    /// gains 3 s in a minute. The rate is between 0.001 and 1,000, and replaces the previous one.
    pub async fn drift(&self, rate: f64) -> Result<(), Error> {
        self.inject("drift", ClockFault::Drift(rate))
    }

    /// Makes the clock jump forward by `by` now, back after `period`, forward after another
    /// `period`, and so on. This replaces the previous strobe. The period must not be zero.
    pub async fn strobe(&self, by: Duration, period: Duration) -> Result<(), Error> {
        self.inject("strobe", ClockFault::Strobe { by, period })
    }

    /// Ends all faults of the wall clock, which jumps to the true time plus the skipped time. It
    /// does so even if it reports a process that has missed the clock.
    pub async fn heal(&self) -> Result<(), Error> {
        self.device("heal")?
            .heal()
            .map_err(|error| error.on(self.0.node()))
    }

    /// Returns the time that the peer would read now. Without the option `clock`, that is the time
    /// of this machine.
    pub fn now(&self) -> SystemTime {
        match &self.0.handle.launch_spec().clock {
            Some(clock) => clock.now(),
            None => SystemTime::now(),
        }
    }

    fn inject(&self, operation: &str, fault: ClockFault) -> Result<(), Error> {
        self.device(operation)?
            .inject(operation, fault)
            .map_err(|error| error.on(self.0.node()))
    }

    /// Returns the simulated clock, or an error for `operation` if the peer has none.
    #[doc(hidden)]
    pub fn device(&self, operation: &str) -> Result<&Arc<dyn ClockDevice>, Error> {
        self.0.handle.launch_spec().clock.as_ref().ok_or_else(|| {
            Error::new(
                DetailedKind::BadOption,
                operation,
                "the node has no clock of its own",
            )
            .on(self.0.node())
            .hint(
                "for the test's `nodes` and `peer::servers`, add `clocks` to `#[peer_test]`; for \
                 another peer, add `clock: true` to `ct_peer!`",
            )
        })
    }
}

/// The clocks of several peers, on which time passes at once: after one peer has read the new time,
/// no other reads the old one. Needs the feature `faults`. OTP has no such type.
///
/// ```test_harness,no_run
/// use peer::prelude::*;
/// #[peer_test(nodes = 3, clocks)]
/// async fn an_hour_later(nodes: Nodes) -> peer::Result {
///     peer::Clocks::of(&nodes)
///         .skip(Duration::from_secs(3600))
///         .await?;
///     peer::Clocks::of([&nodes[0], &nodes[2]])
///         .run_for(Duration::from_secs(60))
///         .await?;
///     Ok(())
/// }
/// ```
///
/// # Errors
/// Those of [`Clock`], or `ErrorKind::BadOption` if there is no peer. No clock moves then.
#[derive(Clone, Debug)]
pub struct Clocks {
    clocks: Vec<Clock>,
    patience: Option<Duration>,
}

impl Clocks {
    /// Selects the clocks of these peers. A peer that is listed twice counts once.
    pub fn of<'a>(peers: impl IntoIterator<Item = &'a Peer>) -> Self {
        Self {
            clocks: peers.into_iter().cloned().map(Clock).collect(),
            patience: None,
        }
    }

    /// Sets how long a step waits for work in progress: the processor time for a computation, and
    /// the real time for a reply. The default is 2 s for `run_for` and 0.5 s for `skip`, multiplied
    /// by `PEER_TIMETRAP_FACTOR`. A computation always gets 100 ms.
    ///
    /// With `Duration::ZERO`, no step waits for an open request, and the test gets no warning or
    /// note about work in progress.
    ///
    /// ```test_harness,no_run
    /// use peer::prelude::*;
    /// #[peer_test(nodes = 1, clocks)]
    /// async fn a_slow_nightly_job(nodes: Nodes) -> peer::Result {
    ///     let clocks = peer::Clocks::of(&nodes).patience(Duration::from_secs(10));
    ///     clocks.run_for(Duration::from_secs(25 * 3600)).await?;
    ///     Ok(())
    /// }
    /// ```
    #[must_use]
    pub fn patience(mut self, patience: Duration) -> Self {
        self.patience = Some(patience);
        self
    }

    /// Like [`Clock::skip`], for all these peers.
    pub async fn skip(&self, by: Duration) -> Result<(), Error> {
        self.pass_time(ClockSkip {
            duration: by,
            is_stepped: false,
            patience: self.patience,
        })
        .await
    }

    /// Like [`Clock::run_for`]. Each step leads to the next timer of any of these peers.
    pub async fn run_for(&self, time: Duration) -> Result<(), Error> {
        self.pass_time(ClockSkip {
            duration: time,
            is_stepped: true,
            patience: self.patience,
        })
        .await
    }

    async fn pass_time(&self, skip: ClockSkip) -> Result<(), Error> {
        let devices = self.devices(skip)?;
        let Some(first) = devices.first() else {
            return Err(Error::new(
                DetailedKind::BadOption,
                skip.operation_name(),
                "the list of peers is empty",
            ));
        };

        let peers = self.clocks.iter().map(|clock| clock.0.clone()).collect();
        let (test, turn_taker) = run_turns::connect(peers);
        // One device performs the skip for all of them.
        tokio::select! {
            biased;
            result = first.skip(devices.clone(), skip, test) => result,
            never = turn_taker.take_turns() => match never {},
        }
    }

    /// Returns the device of each clock once. Fails unless this time can pass on each clock.
    #[doc(hidden)]
    pub fn devices(&self, skip: ClockSkip) -> Result<Vec<Arc<dyn ClockDevice>>, Error> {
        let mut devices = Vec::new();
        let mut seen = HashSet::new();

        for clock in &self.clocks {
            let device = clock.device(skip.operation_name())?;
            device
                .check_skip(skip)
                .map_err(|error| error.on(clock.0.node()))?;

            let is_new = seen.insert(Arc::as_ptr(device).addr());
            if is_new {
                devices.push(Arc::clone(device));
            }
        }
        Ok(devices)
    }
}
