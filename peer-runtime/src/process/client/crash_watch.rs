//! Finds the line of a crash from outside, so that the descriptors and signal handlers of the process do not matter.

#[cfg(not(feature = "stacks"))]
mod none;
#[cfg(feature = "stacks")]
mod traced;

#[cfg(not(feature = "stacks"))]
pub(crate) use none::CrashWatch;
#[cfg(feature = "stacks")]
pub(crate) use traced::CrashWatch;
