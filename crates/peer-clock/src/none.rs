//! The stand-in for platforms without clocks.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peer_report::facts::clock_fault::ClockFault;
use peer_seccomp::Service;

use crate::interface::{ClockError, EscapeObserver, FirstExec, InjectedFault, ReadWitness};

pub struct Clock(Infallible);

impl Clock {
    pub fn new(_: EscapeObserver) -> io::Result<Self> {
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "it needs Linux with the GNU C library on x86-64",
        ))
    }

    pub fn before_spawn(&self) -> (Arc<dyn Service>, FirstExec) {
        match self.0 {}
    }

    pub fn inject(&self, _: ClockFault) -> Result<(InjectedFault, ReadWitness), ClockError> {
        match self.0 {}
    }

    pub fn skip(
        _: &[&Self],
        _: Duration,
        _: Option<&dyn Fn() -> bool>,
    ) -> Result<Vec<ReadWitness>, ClockError> {
        Ok(Vec::new())
    }

    pub fn check_skip(&self, _: Duration) -> Result<(), ClockError> {
        match self.0 {}
    }

    pub fn skipped(&self) -> Duration {
        match self.0 {}
    }

    pub fn keep_only(&self, _: &[InjectedFault]) {}

    pub fn ignore_later_reads(&self) {}

    pub fn now(&self) -> SystemTime {
        match self.0 {}
    }

    pub fn error(&self) -> Option<i64> {
        match self.0 {}
    }
}
