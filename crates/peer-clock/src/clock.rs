//! The handle to a peer's clock. The clock persists across restarts.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peer_report::facts::clock_fault::ClockFault;
use peer_seccomp::{Filter, Service};

use crate::deadlines::node_threads::ThreadsByProcess;
use crate::deadlines::open_timers::PendingCancellation;
use crate::formula::{ClockFormula, nanos};
use crate::interception::service;
use crate::interface::{
    ClockError, EscapeObserver, FirstExec, InjectedFault, ReadWitness, SkipOwner, SkipRequest,
};
use crate::os::time;
use crate::state::SharedClock;
use crate::{escapes, skip};

pub struct Clock {
    shared: Arc<SharedClock>,
}

impl Clock {
    /// Creates a clock that shows the true time. `observer` must not call its methods.
    pub fn new(observer: EscapeObserver) -> io::Result<Self> {
        if Filter::is_interruptible() {
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "it needs Linux 5.19 or later",
            ));
        }

        let clock = Self {
            shared: SharedClock::new(observer)?,
        };
        // This publishes the formula of a true clock.
        clock.keep_only(&[]);
        Ok(clock)
    }

    /// Returns the service that must receive the system calls of a new process.
    pub fn before_spawn(&self) -> (Arc<dyn Service>, FirstExec) {
        service::start(Arc::clone(&self.shared))
    }

    /// Adds a fault of the wall clock to those in effect. Returns an error with the reason if the
    /// clock cannot have it.
    pub fn inject(&self, fault: ClockFault) -> Result<(InjectedFault, ReadWitness), ClockError> {
        let _turn = self.shared.take_turn();
        let before = self.formula();
        let beginning_now = || InjectedFault {
            fault,
            at: Duration::from_nanos((time::monotonic() + before.skipped) as u64),
        };

        fault.check().map_err(ClockError::Invalid)?;
        let mut injected = beginning_now();
        before.with_fault(injected).check(time::monotonic())?;

        // The fault is dated again while the readers wait, so that a new rate makes no jump.
        let add_fault = |formula: ClockFormula| {
            injected = beginning_now();
            formula.with_fault(injected)
        };
        // A strobe replaces the previous strobe. All other faults add up.
        let is_strobe = |fault| matches!(fault, ClockFault::Strobe { .. });
        let stays = |earlier: &InjectedFault| !(is_strobe(earlier.fault) && is_strobe(fault));
        let is_jump = !matches!(fault, ClockFault::Drift(_));
        self.change_wall_clock(is_jump, add_fault, stays);

        Ok((injected, self.shared.reads.watch(injected)))
    }

    /// Sets the clock to what it would be if it had had only its skips and these faults.
    pub fn keep_only(&self, faults: &[InjectedFault]) {
        let _turn = self.shared.take_turn();
        let before = self.formula();

        let mut formula =
            ClockFormula::true_clock(time::wall_clock_base()).after_skip(before.skipped);
        for fault in faults {
            formula = formula.with_fault(*fault);
        }

        let is_jump = before.has_wall_fault() || formula.has_wall_fault();
        self.change_wall_clock(is_jump, |_| formula, |fault| faults.contains(fault));
    }

    /// Like [`SharedClock::change`]. A jump also cancels the timerfds that have asked for that.
    fn change_wall_clock(
        &self,
        is_jump: bool,
        make_formula: impl FnOnce(ClockFormula) -> ClockFormula,
        stays: impl Fn(&InjectedFault) -> bool,
    ) {
        let clock = &*self.shared;
        let may_cancel_timers = is_jump && clock.state.lock().has_cancellable_timer;
        let processes = if may_cancel_timers {
            clock.list_processes()
        } else {
            ThreadsByProcess::new()
        };

        let cancellation = PendingCancellation::prepare(&processes, &clock.tracer_requests);
        clock.change(&mut clock.state.lock(), make_formula, stays);
        if let Some(pid) = cancellation.wake_readers(&clock.escapes) {
            // The cancellation is an effect of the fault.
            clock.reads.pages.mark_read(true);
            if self.formula().strobe != 0 {
                let escape = escapes::call("`TFD_TIMER_CANCEL_ON_SET` during a strobe", true);
                clock.escapes.report(pid, escape);
            }
        }
        clock.tracer_requests.wait();
    }

    /// Lets time pass on all these clocks at once, and blocks until the woken threads rest. No
    /// clock may be listed twice.
    pub fn skip(
        clocks: &[&Self],
        request: SkipRequest,
        owner: &dyn SkipOwner,
    ) -> Result<Vec<ReadWitness>, ClockError> {
        let clocks: Vec<_> = clocks.iter().map(|clock| &*clock.shared).collect();
        skip::skip(&clocks, request, owner)
    }

    /// Sets the addresses at which the origin accepts the control connection of the next process.
    /// No skip waits for a reply from there.
    pub fn set_control_addresses(&self, addresses: &[SocketAddr]) {
        self.shared.connections.lock().control_addresses = addresses.to_vec();
    }

    /// Returns the servers outside of its clocks to which the node was connected during a skip.
    /// Each is returned once.
    pub fn take_new_outside_servers(&self) -> Vec<SocketAddr> {
        std::mem::take(&mut self.shared.connections.lock().new_outside_servers)
    }

    /// Returns an error with the reason if the clock cannot skip so far.
    pub fn check_skip(&self, by: Duration) -> Result<(), ClockError> {
        self.shared.check_skip(nanos(by))
    }

    /// Returns the sum of all skips so far.
    pub fn skipped(&self) -> Duration {
        Duration::from_nanos(self.formula().skipped as u64)
    }

    /// Makes the answers of the witnesses final.
    pub fn ignore_later_reads(&self) {
        self.shared.reads.close();
    }

    pub fn now(&self) -> SystemTime {
        let since_epoch = self.formula().wall_time(time::monotonic());
        SystemTime::UNIX_EPOCH + Duration::from_nanos(since_epoch.unsigned_abs())
    }

    /// Returns the nanoseconds by which its faults have put the wall clock ahead, or `None` if it
    /// has none.
    pub fn error(&self) -> Option<i64> {
        let formula = self.formula();
        formula
            .has_wall_fault()
            .then(|| formula.error(time::monotonic()))
    }

    fn formula(&self) -> ClockFormula {
        self.shared.state.lock().formula
    }
}
