//! Detects a crash and its source location from outside the process.
//!
//! Code inside a server is not reliable for this, because the server may close any descriptor and
//! replace any handler. The verdict comes from the exit status, which the keeper reports. To find
//! the source line, a thread of the origin or of the relay traces each Rust server with `ptrace`.
//!
//! | process | traced |
//! |---|---|
//! | a Rust executable with a symbol table, started by `exec` or `program` without a prefix | yes |
//! | a node that runs the test executable | on other hosts, or with `PEER_TRACE=1`; otherwise its own handler reports the line |
//! | any other program, or an executable with a sanitizer | only to look for a crash handler |
//! | any process with `PEER_TRACE=0`, or while `PEER_DEBUG` is set | no |
//!
//! Reading the debug information for a crash, a hung start or a hung stop may take 30 s, or 5 s in
//! an interrupted process other than that of a shared hook. Beyond that, the report has no source
//! line. A hung stop has a line only for a Rust program on this machine, and a node of another user
//! has no stacks without `CAP_SYS_PTRACE`.
//!
//! In a node of the test executable, a stack overflow in a thread of a C library has no message,
//! and a line only if the node is traced. With static linking or a sanitizer, that holds for all
//! threads.

#[cfg(stacks)]
mod evidence;
#[cfg(stacks)]
mod handler_history;
#[cfg(not(stacks))]
mod none;
#[cfg(stacks)]
mod search;
#[cfg(stacks)]
mod site;
#[cfg(stacks)]
mod traced;
mod tracing;

#[cfg(not(stacks))]
pub use none::CrashWatch;
#[cfg(stacks)]
pub use traced::CrashWatch;
pub use tracing::{CheckDepth, Condition, Tracing, TracingNote, TracingSymptom, is_traceable};
