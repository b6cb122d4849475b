//! Adds the fault schedule and the operation histories of a failed attempt to its outcome, and shrinks the schedule on
//! request.

#[cfg(feature = "faults")]
mod histories;
#[cfg(not(feature = "faults"))]
mod none;
#[cfg(feature = "faults")]
mod trials;

#[cfg(not(feature = "faults"))]
pub(crate) use none::{add_evidence, attempt};
#[cfg(feature = "faults")]
pub(crate) use trials::{add_evidence, attempt};
