//! The wall clock of a peer, as its handle uses it.

use std::any::Any;
use std::time::SystemTime;

use peer_node::diag::error::Error;
use peer_report::facts::clock_fault::ClockFault;

pub trait WallClock: Any + Send + Sync {
    /// Adds a fault. Errors name the `operation`.
    fn inject(&self, operation: &str, fault: ClockFault) -> Result<(), Error>;

    fn heal(&self) -> Result<(), Error>;

    /// The test is over, so what the peer reads from now on does not count as an effect of a fault.
    fn before_final_stop(&self);

    fn now(&self) -> SystemTime;
}
