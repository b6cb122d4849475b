//! The values that a clock exchanges with its owner.

use std::io;
use std::panic::RefUnwindSafe;
use std::time::Duration;

use peer_report::facts::clock_fault::ClockFault;
use tokio::sync::oneshot;

/// A way in which a process escapes from its clock.
pub enum EscapeEvent {
    /// A process reads the true time, or the clock cannot serve its calls.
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

/// How time is to pass on some clocks.
#[derive(Clone, Copy)]
pub struct SkipRequest {
    pub duration: Duration,
    pub mode: SkipMode,
    /// The processor time for which a step waits for a computation, and the real time for which it
    /// waits for a reply.
    pub patience: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SkipMode {
    /// In one step, which waits only until the threads rest. It is meant to disturb the nodes.
    Fault,
    /// In one step, which waits for the work in progress.
    AtOnce,
    /// In such steps from one timer to the next.
    Stepped,
}

/// What a skip asks of the owner of its clocks, and what it tells that owner.
pub trait SkipOwner {
    /// Whether nothing awaits the skip any more. It then ends its waits, and a run makes no further
    /// step.
    fn is_cancelled(&self) -> bool;

    /// Whether a node has written output or a message, or has exited, since the test's last turn.
    fn has_unseen_events(&self) -> bool;

    /// Lets the task that awaits the run react to what the nodes have done. It may cancel the run.
    fn give_turn(&self);

    /// Lets the test networks of the nodes deliver what is due. Returns `None` if there is no such
    /// network, or else whether a link still delays a frame.
    fn has_delayed_frames(&self) -> Option<bool>;

    /// Learns how far a run has come.
    fn on_step(&self, steps: u64, passed: Duration);

    /// Learns of a shortfall in the node whose clock has this index in the list of the skip.
    fn on_shortfall(&self, clock_index: usize, shortfall: Shortfall);
}

/// A way in which the time that has passed in a skip differs from real time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// A step went ahead while `program` was still computing.
    Computation {
        program: String,
        /// Whether the steps of a run have made a timer expire during work that begins or ends.
        has_timed_out_job: bool,
    },
    /// A step went ahead although `server` had not answered data from the node.
    NoReply { server: String, waited: Duration },
    /// The run had used up its time for replies, and went ahead of a request to `server`.
    TooManyReplies {
        server: String,
        waited: Duration,
        /// Whether the server answers nearly all requests, and too soon for long polls.
        is_prompt: bool,
    },
    /// A step went ahead while a thread was held up, as by a delayed sync.
    HeldUp,
    /// The nodes had so much traffic that the steps stopped waiting for all of it.
    ConstantTraffic,
    /// A run went ahead while a link of a test network delayed a frame.
    DelayedLink,
    /// The steps of a run were longer than a timer.
    CoarseSteps {
        step: Duration,
        timer: Duration,
        /// Whether the nodes sent data in most of those steps, as with heartbeats.
        has_traffic: bool,
    },
    /// The executable of `program` contains a crate that reads the processor's cycle counter.
    CycleCounter {
        program: String,
        crate_name: &'static str,
    },
}
