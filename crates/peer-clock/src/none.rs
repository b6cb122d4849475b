//! The stand-in for platforms without clocks.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peer_report::facts::clock_fault::ClockFault;
use peer_seccomp::Service;

use crate::interface::{
    ClockError, EscapeObserver, FirstExec, InjectedFault, ReadWitness, SkipOwner, SkipRequest,
};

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
        _: SkipRequest,
        _: &dyn SkipOwner,
    ) -> Result<Vec<ReadWitness>, ClockError> {
        Ok(Vec::new())
    }

    pub fn set_control_addresses(&self, _: &[SocketAddr]) {}

    pub fn take_new_outside_servers(&self) -> Vec<SocketAddr> {
        match self.0 {}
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
