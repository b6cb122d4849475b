//! The clocks of the `peer` library. A clock belongs to an unmodified process and its descendants,
//! and needs no root.
//!
//! 1. A seccomp filter suspends each `execve`, and the tracer of `peer-inspect` follows that one
//!    call (`exec`).
//! 2. Before its first instruction, the new program maps shared memory with the clock's `formula`
//!    and the code that evaluates it (`os::pages`). The clock symbols of its vDSO then lead to that
//!    code (`vdso`). A fork inherits both.
//! 3. A fault is a store to the shared memory.
//! 4. The filter also suspends the system calls that read a clock or wait for a time (`calls`,
//!    `timed_calls`). The clock notes the deadline of a wait, and lets the kernel run it (`waits`).
//!    Nothing else tells when a wait has begun.
//! 5. If the kernel would end a wait at the wrong time, the tracer changes that one call (`edits`).
//!    A timerfd is set through a copy of its descriptor (`absolute_timers`, `open_timers`).
//!    The timer of `alarm` is the only one that the clock runs itself (`alarms`).
//! 6. A `skip` waits for the work in progress, and then moves the formula and all deadlines.
//!
//! `LD_PRELOAD` would miss static programs and Go. Replacing or hiding the vDSO in the auxiliary
//! vector would miss rustix, which asks the kernel for that vector. `SECCOMP_RET_TRACE` would need
//! a tracer on every process for ever, which excludes debuggers and LeakSanitizer.
//!
//! Use this crate only through `peer`: its own interface changes without notice.
#![allow(
    missing_docs,
    missing_debug_implementations,
    reason = "only the other crates of `peer` use these items"
)]

#[cfg_attr(not(clocks), path = "none.rs")]
mod clock;
#[cfg(clocks)]
mod deadlines;
#[cfg(clocks)]
mod escapes;
#[cfg(clocks)]
mod formula;
#[cfg(clocks)]
mod interception;
mod interface;
#[cfg(clocks)]
mod os;
#[cfg(clocks)]
mod read_tracker;
#[cfg(clocks)]
mod replies;
#[cfg(clocks)]
mod skip;
#[cfg(clocks)]
mod state;
#[cfg(clocks)]
mod tracer_requests;
pub mod vdso;

pub use clock::Clock;
pub use interface::{
    ClockError, Escape, EscapeEvent, EscapeObserver, FirstExec, InjectedFault, ReadWitness,
    Shortfall, SkipMode, SkipOwner, SkipRequest,
};
