//! Detects a crash and its source location from outside the process.
//!
//! Code inside a server is not reliable for this, because the server may close any descriptor and replace any handler.
//! The verdict comes from the exit status, which the keeper reports. To find the source line, a thread of the origin or
//! of the relay traces each Rust server with `ptrace`.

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
