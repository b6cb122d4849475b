//! The disk of a peer: it knows what the peer has synced, and can lose the rest.

#[cfg(not(feature = "faults"))]
mod none;
#[cfg(feature = "faults")]
mod simulated;

#[cfg(not(feature = "faults"))]
pub(crate) use none::Device;
#[cfg(feature = "faults")]
pub(crate) use simulated::{Device, SyncFault};
#[cfg(feature = "faults")]
pub use simulated::{FileLoss, PowerLoss};
