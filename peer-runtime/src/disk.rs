//! The simulated disk of a peer. It tracks which data the peer has synced, so that a power loss can discard the rest.
#![cfg_attr(not(linux_backend), allow(unused, unreachable_pub, reason = "no disk exists there"))]

#[cfg(feature = "faults")]
pub(crate) mod crash;
#[cfg(feature = "faults")]
mod event;
#[cfg(feature = "faults")]
mod loss;
#[cfg(not(feature = "faults"))]
mod none;
#[cfg(feature = "faults")]
mod of_peer;
#[cfg(all(feature = "faults", not(linux_backend)))]
mod portable;
#[cfg(feature = "faults")]
mod reporter;
#[cfg(all(feature = "faults", linux_backend))]
mod simulated;
#[cfg(feature = "faults")]
mod sync_fault;
#[cfg(feature = "faults")]
pub(crate) mod words;

#[cfg(feature = "faults")]
pub use loss::{FileLoss, PowerLoss};
#[cfg(not(feature = "faults"))]
pub(crate) use none::{Device, create, prepare_interception, spawn};
#[cfg(all(feature = "faults", not(linux_backend)))]
pub(crate) use portable::{Device, prepare_interception};
#[cfg(all(feature = "faults", linux_backend))]
pub(crate) use {crate::os::disk::prepare_interception, simulated::Device};
#[cfg(feature = "faults")]
pub(crate) use {
    of_peer::{create, spawn},
    sync_fault::SyncFault,
};
