//! The values that a clock exchanges with its owner.

use std::io;
use std::panic::RefUnwindSafe;
use std::time::Duration;

use peer_report::facts::clock_fault::ClockFault;
use tokio::sync::oneshot;

/// A way in which a process escapes from its clock.
pub enum EscapeEvent {
    /// A process has not got the clock, and reads the true time.
    Missed { process: String, why: String },
    /// A program uses something that does not follow the clock.
    Unfollowed { program: String, escape: Escape },
}

/// Something that a program uses, and that keeps the true time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Escape {
    pub what: &'static str,
    pub remedy: &'static str,
    /// Whether it also matters for the faults of the wall clock. It always matters for a skip.
    pub is_wall: bool,
}

/// Why a clock cannot have a fault, or cannot skip.
#[derive(Debug, thiserror::Error)]
pub enum ClockError {
    /// The error of [`ClockFault::check`].
    #[error("{0}")]
    Invalid(String),
    #[error("the clock would be before the year 1970")]
    TooEarly,
    #[error("the clock would be after the year 2199")]
    TooLate,
}

pub type EscapeObserver = Box<dyn Fn(EscapeEvent) + Send + Sync>;

/// Completes when the first program of a peer has been prepared. It has an error if that process
/// cannot be traced.
pub type FirstExec = oneshot::Receiver<io::Result<()>>;

/// Tells whether a process has read a wrong time, or has had a deadline on the clock, during a
/// fault.
pub type ReadWitness = Box<dyn Fn() -> bool + Send + Sync + RefUnwindSafe>;

/// A fault, and the reading of the node's monotonic clock at which it began.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct InjectedFault {
    pub fault: ClockFault,
    pub at: Duration,
}

impl InjectedFault {
    pub fn is_skip(&self) -> bool {
        matches!(self.fault, ClockFault::Skip(_))
    }
}
