//! The clock of a peer, as its handle uses it.

use std::any::Any;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peer_node::diag::error::Error;
use peer_report::facts::clock_fault::ClockFault;

use super::disk::FaultFuture;

/// A request to let time pass on a clock.
#[derive(Clone, Copy, Debug)]
pub struct ClockSkip {
    pub duration: Duration,
    /// Whether the time passes in steps, as with `run_for`, instead of at once, as with `skip`.
    pub is_stepped: bool,
    /// How long a step waits for work in progress, or `None` for the default.
    pub patience: Option<Duration>,
}

impl ClockSkip {
    pub fn operation_name(self) -> &'static str {
        if self.is_stepped { "run_for" } else { "skip" }
    }
}

/// The test that awaits a run, as the thread that makes the steps sees it.
pub trait RunningTest: Send + Sync {
    /// Whether a peer has written output or a message, or has exited, since the last turn.
    fn has_unseen_events(&self) -> bool;

    /// Delivers those events, and blocks for a limited time while the test reacts to them.
    fn give_turn(&self);

    /// Whether the test has dropped the future of the run during a turn.
    fn has_dropped_run(&self) -> bool;
}

pub trait ClockDevice: Any + Send + Sync {
    /// Adds a fault. Errors name the `operation`.
    fn inject(&self, operation: &str, fault: ClockFault) -> Result<(), Error>;

    /// Fails if this clock would refuse `skip`. Does not let any time pass.
    fn check_skip(&self, skip: ClockSkip) -> Result<(), Error>;

    /// Lets time pass on all `clocks` at once. This clock is one of them.
    fn skip(
        &self,
        clocks: Vec<Arc<dyn ClockDevice>>,
        skip: ClockSkip,
        test: Arc<dyn RunningTest>,
    ) -> FaultFuture<'static, Result<(), Error>>;

    fn heal(&self) -> Result<(), Error>;

    /// Learns where the node will open its control connection over TCP.
    fn set_control_addresses(&self, addresses: &[SocketAddr]);

    /// The test is over, so what the peer reads from now on does not count as an effect of a fault.
    fn before_final_stop(&self);

    fn now(&self) -> SystemTime;
}
