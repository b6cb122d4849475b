//! Detects a crash and its source location from outside the process. Detection therefore does not depend on the
//! process's own file descriptors or signal handlers.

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
pub use none::CrashWatch;
#[cfg(stacks)]
pub use traced::CrashWatch;
pub use tracing::{CheckDepth, Condition, Tracing, is_traceable};
