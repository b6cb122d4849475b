//! The wall clocks of the `peer` library. A clock belongs to an unmodified process and its descendants, and needs no root.
//!
//! 1. A seccomp filter suspends each `execve`, and the tracer of `peer-inspect` follows that one call (`exec`).
//! 2. Before its first instruction, the new program maps shared memory with the clock's `formula` and the code that
//!    evaluates it (`os::page`). The clock symbols of its vDSO then lead to that code (`vdso`). A fork inherits both.
//! 3. A fault is a store to the shared memory.
//! 4. The filter also suspends the system calls that read the wall clock or have a deadline on it (`calls`). A thread
//!    answers them by the node's clock (`waits`, `timers`).
//!
//! `LD_PRELOAD` would miss static programs and Go. Replacing or hiding the vDSO in the auxiliary vector would miss
//! rustix, which asks the kernel for that vector. The monotonic clock stays real, because changing it takes a permanent
//! tracer that rewrites every time-out.
//!
//! Use this crate only through `peer`: its own interface changes without notice.
#![allow(missing_docs, missing_debug_implementations, reason = "only the other crates of `peer` use these items")]

#[cfg(clocks)]
mod calls;
#[cfg_attr(not(clocks), path = "none.rs")]
mod clock;
#[cfg(clocks)]
mod exec;
#[cfg(clocks)]
mod formula;
mod interface;
#[cfg(clocks)]
mod os;
#[cfg(clocks)]
mod readers;
#[cfg(clocks)]
mod service;
#[cfg(clocks)]
mod state;
#[cfg(clocks)]
mod timers;
pub mod vdso;
#[cfg(clocks)]
mod waits;

pub use clock::Clock;
pub use interface::{Event, FirstExec, Injected, Observer, Witness};
