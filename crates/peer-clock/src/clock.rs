//! The handle to a peer's clock. The clock persists across restarts.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peer_report::facts::clock_fault::ClockFault;
use peer_seccomp::{Filter, Service};

use crate::deadlines::open_timers;
use crate::formula::{Formula, nanos};
use crate::interception::service;
use crate::interface::{FirstExec, Injected, Observer, Refusal, Witness};
use crate::os::time;
use crate::state::Shared;
use crate::{escapes, skip};

pub struct Clock(Arc<Shared>);

impl Clock {
    /// Creates a clock that shows the true time. `observer` must not call its methods.
    pub fn new(observer: Observer) -> io::Result<Self> {
        if Filter::is_interruptible() {
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "it needs Linux 5.19 or later",
            ));
        }
        let clock = Self(Shared::new(observer)?);
        clock.keep_only(&[]);
        Ok(clock)
    }

    /// Returns the service that must receive the system calls of a new process.
    pub fn before_spawn(&self) -> (Arc<dyn Service>, FirstExec) {
        service::start(Arc::clone(&self.0))
    }

    /// Adds a fault of the wall clock to those in effect. Returns an error with the reason if the
    /// clock cannot have it.
    pub fn inject(&self, fault: ClockFault) -> Result<(Injected, Witness), Refusal> {
        let (_turn, before) = (self.0.turn(), self.formula());
        let begin = || Injected {
            fault,
            at: Duration::from_nanos((time::monotonic() + before.skipped) as u64),
        };
        fault.check().map_err(Refusal::Invalid)?;
        let mut injected = begin();
        before.with(injected).check(time::monotonic())?;
        let with_fault = |formula: Formula| {
            injected = begin();
            formula.with(injected)
        };
        let is_strobe = |fault| matches!(fault, ClockFault::Strobe { .. });
        let stays = |earlier: &Injected| !(is_strobe(earlier.fault) && is_strobe(fault));
        self.change(!matches!(fault, ClockFault::Drift(_)), with_fault, stays);
        Ok((injected, self.0.readers.watch(injected)))
    }

    /// Sets the clock to what it would be if it had had only its skips and these faults.
    pub fn keep_only(&self, faults: &[Injected]) {
        let (_turn, before) = (self.0.turn(), self.formula());
        let healed = Formula {
            skipped: before.skipped,
            ..Formula::true_clock(time::base())
        };
        let formula = faults.iter().copied().fold(healed, Formula::with);
        self.change(
            !before.is_true() || !formula.is_true(),
            |_| formula,
            |fault| faults.contains(fault),
        );
    }

    fn change(
        &self,
        is_jump: bool,
        make: impl FnOnce(Formula) -> Formula,
        stays: impl Fn(&Injected) -> bool,
    ) {
        let Shared {
            errands,
            readers,
            state,
            ..
        } = &*self.0;
        let cancels = is_jump && state.lock().has_cancellable;
        let processes = if cancels {
            state.lock().members.processes()
        } else {
            BTreeMap::new()
        };
        if let Some(pid) = open_timers::cancel(&processes, errands, || {
            self.0.change(&mut state.lock(), make, stays)
        }) {
            readers.pages.mark_read(true);
            if self.formula().strobe != 0 {
                errands.unfollowed(
                    pid,
                    escapes::call("`TFD_TIMER_CANCEL_ON_SET` during a strobe", true),
                );
            }
        }
        errands.wait();
    }

    /// Lets time pass on all these clocks at once, and blocks until the woken threads rest. With
    /// `goes_on`, the time passes in steps, for as long as that returns true.
    pub fn skip(
        clocks: &[&Self],
        by: Duration,
        goes_on: Option<&dyn Fn() -> bool>,
    ) -> Result<Vec<Witness>, Refusal> {
        let sorted: BTreeMap<_, _> = clocks
            .iter()
            .map(|clock| (Arc::as_ptr(&clock.0), &*clock.0))
            .collect();
        skip::skip(&Vec::from_iter(sorted.into_values()), by, goes_on)
    }

    /// Returns an error with the reason if the clock cannot skip so far.
    pub fn check_skip(&self, by: Duration) -> Result<(), Refusal> {
        self.formula().after(nanos(by)).check(time::monotonic())
    }

    pub fn skipped(&self) -> Duration {
        Duration::from_nanos(self.formula().skipped as u64)
    }

    /// Makes the answers of the witnesses final.
    pub fn ignore_later_reads(&self) {
        self.0.readers.close();
    }

    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH
            + Duration::from_nanos(self.formula().at(time::monotonic()).unsigned_abs())
    }

    /// Returns the nanoseconds by which its faults have put the wall clock ahead, or `None` if it
    /// has none.
    pub fn error(&self) -> Option<i64> {
        let (formula, now) = (self.formula(), time::monotonic());
        (!formula.is_true()).then(|| formula.error(now))
    }

    fn formula(&self) -> Formula {
        self.0.state.lock().formula
    }
}
