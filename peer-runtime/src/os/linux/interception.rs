//! Installs the seccomp filter of a simulated disk in a new process, and passes the filter's listener to the origin.

#[cfg(feature = "faults")]
mod filtered;
#[cfg(not(feature = "faults"))]
mod none;

#[cfg(feature = "faults")]
pub(crate) use filtered::{Interception, ListenerInbox};
#[cfg(not(feature = "faults"))]
pub(crate) use none::Interception;
