//! The simulated disk of a peer. It tracks which data the peer has synced, so that a power loss can discard the rest.
#![cfg_attr(
    not(all(feature = "faults", linux_backend)),
    allow(unused, unreachable_pub, reason = "no disk exists there")
)]

#[cfg(feature = "faults")]
pub(crate) mod crash;
#[cfg(feature = "faults")]
mod loss;
#[cfg(not(all(feature = "faults", linux_backend)))]
mod none;
#[cfg(all(feature = "faults", linux_backend))]
mod simulated;
mod sync_fault;
#[cfg(feature = "faults")]
pub(crate) mod words;

#[cfg(feature = "faults")]
pub use loss::{FileLoss, PowerLoss};
#[cfg(not(all(feature = "faults", linux_backend)))]
pub(crate) use none::Device;
#[cfg(all(feature = "faults", linux_backend))]
pub(crate) use simulated::Device;
pub(crate) use sync_fault::SyncFault;
