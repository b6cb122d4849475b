//! Puts a new process under the filter of a simulated disk, and passes the listener to its origin.

#[cfg(feature = "faults")]
mod filtered;
#[cfg(not(feature = "faults"))]
mod none;

#[cfg(feature = "faults")]
pub(crate) use filtered::{Interception, ListenerInbox};
#[cfg(not(feature = "faults"))]
pub(crate) use none::Interception;
