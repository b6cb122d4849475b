//! The handle to a peer's clock. The clock persists across restarts.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peer_base::util::mutex::Mutex;
use peer_report::facts::clock_fault::ClockFault;
use peer_seccomp::{Filter, Service};

use crate::formula::{Formula, nanos};
use crate::interface::{FirstExec, Injected, Observer, Witness};
use crate::os::page::Pages;
use crate::os::time;
use crate::readers::Readers;
use crate::service;
use crate::state::Shared;

/// Only one thread may change the clock at a time.
pub struct Clock(Arc<Shared>);

impl Clock {
    /// Creates a clock that shows the true time. `observer` must not call its methods.
    pub fn new(observer: Observer) -> io::Result<Self> {
        if Filter::is_interruptible() {
            return Err(io::Error::new(io::ErrorKind::Unsupported, "it needs Linux 5.19 or later"));
        }
        let clock = Self(Arc::new(Shared { readers: Readers::new(Pages::new()?), observer, state: Mutex::default() }));
        clock.keep_only(&[]);
        Ok(clock)
    }

    /// Returns the service that must receive the system calls of a new process.
    pub fn before_spawn(&self) -> io::Result<(Arc<dyn Service>, FirstExec)> {
        service::start(Arc::clone(&self.0))
    }

    /// Adds a fault to those in effect. Returns an error with the reason if the clock cannot have it.
    pub fn inject(&self, fault: ClockFault) -> Result<(Injected, Witness), String> {
        let begin = || Injected { fault, at: Duration::from_nanos(time::monotonic().unsigned_abs()) };
        fault.check()?;
        let mut injected = begin();
        self.formula().with(injected).check(nanos(injected.at))?;
        let with_fault = |formula: Formula| {
            injected = begin();
            formula.with(injected)
        };
        let is_strobe = |fault| matches!(fault, ClockFault::Strobe { .. });
        self.0.change(with_fault, |earlier| !(is_strobe(earlier.fault) && is_strobe(fault)));
        Ok((injected, self.0.readers.watch(injected)))
    }

    /// Sets the clock to what it would be if it had had only these faults.
    pub fn keep_only(&self, faults: &[Injected]) {
        let formula = faults.iter().copied().fold(Formula::true_clock(time::base()), Formula::with);
        self.0.change(|_| formula, |fault| faults.contains(fault));
    }

    /// Makes the answers of the witnesses final.
    pub fn ignore_later_reads(&self) {
        self.0.readers.close();
    }

    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_nanos(self.formula().at(time::monotonic()).unsigned_abs())
    }

    /// Returns the nanoseconds by which the clock is ahead at this moment, or `None` if it is and stays true.
    pub fn error(&self) -> Option<i64> {
        let (formula, now) = (self.formula(), time::monotonic());
        (!formula.is_true()).then(|| formula.error(now))
    }

    fn formula(&self) -> Formula {
        self.0.state.lock().formula
    }
}
