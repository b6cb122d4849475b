//! The stand-in for platforms without clocks.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use peer_report::facts::clock_fault::ClockFault;
use peer_seccomp::Service;

use crate::interface::{FirstExec, Injected, Observer, Witness};

pub struct Clock(Infallible);

impl Clock {
    pub fn new(_: Observer) -> io::Result<Self> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "it needs Linux with the GNU C library on x86-64"))
    }

    pub fn before_spawn(&self) -> io::Result<(Arc<dyn Service>, FirstExec)> {
        match self.0 {}
    }

    pub fn inject(&self, _: ClockFault) -> Result<(Injected, Witness), String> {
        match self.0 {}
    }

    pub fn keep_only(&self, _: &[Injected]) {}

    pub fn ignore_later_reads(&self) {}

    pub fn now(&self) -> SystemTime {
        match self.0 {}
    }

    pub fn error(&self) -> Option<i64> {
        match self.0 {}
    }
}
