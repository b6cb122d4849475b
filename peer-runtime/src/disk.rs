//! Ties a simulated disk of `peer-disk` to the options, the processes and the owner of a peer.

#[cfg(not(feature = "faults"))]
mod none;
#[cfg(feature = "faults")]
mod of_peer;

#[cfg(not(feature = "faults"))]
pub(crate) use none::{Device, create, prepare_interception, spawn};
#[cfg(feature = "faults")]
pub(crate) use {
    of_peer::{create, spawn},
    peer_disk::{Device, prepare_interception},
};
