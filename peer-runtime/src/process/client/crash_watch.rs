//! Finds a crash and its line from outside, so that the descriptors and signal handlers of the process do not matter.

#[cfg(not(stacks))]
mod none;
#[cfg(stacks)]
mod observed;
#[cfg(stacks)]
mod running;
#[cfg(stacks)]
mod search;
#[cfg(stacks)]
mod traced;
mod tracing;

#[cfg(not(stacks))]
pub(crate) use none::CrashWatch;
#[cfg(stacks)]
pub(crate) use traced::CrashWatch;
pub(crate) use tracing::Tracing;
