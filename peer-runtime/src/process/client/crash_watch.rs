//! Finds the line of a crash from outside, so that the descriptors and signal handlers of the process do not matter.

#[cfg(not(stacks))]
mod none;
#[cfg(stacks)]
mod traced;

#[cfg(not(stacks))]
pub(crate) use none::CrashWatch;
#[cfg(stacks)]
pub(crate) use traced::CrashWatch;
