//! Process inspection for `peer`: finds out from outside where a node hangs or has crashed.
//!
//! The interface takes process ids and returns plain data. [`Stacks`] samples the threads and tasks of several nodes, and
//! yields their frames and a [`hang::Hang`] with deadlocks and wait chains. [`Watch`] samples nodes while a request is
//! unanswered. [`CrashWatch`] reports the source location of a crash. This crate knows no tests, scopes or reports. Use it
//! only through `peer`: its own interface changes without notice.
//!
//! In the module `traced`, `sample` stops the nodes for about a millisecond and copies their stacks. The slower steps,
//! unwinding and symbolizing, work on the copy. `inspect` reads tasks while the nodes run, `graph` builds a wait-for graph
//! across all nodes, and `findings` draws conclusions from that graph. Without the `stacks` feature, or on a platform other
//! than Linux with glibc, the same interface returns empty results.

mod crash_watch;
mod elf;
pub mod hang;
#[cfg(not(stacks))]
mod none;
#[cfg(stacks)]
mod os;
#[cfg(stacks)]
mod traced;
mod view;

pub use crash_watch::{Condition, CrashWatch, Look, Tracing, is_traceable};
pub use elf::Elf;
#[cfg(not(stacks))]
pub use none::{OwnThread, Stacks, Watch, describe, of_crash, place_of_main};
#[cfg(all(fuzzing, stacks))]
pub use traced::garbage;
#[cfg(stacks)]
pub use traced::{OwnStack, OwnThread, Stacks, Watch, describe, of_crash, place_of_main};
pub use view::Connection;
pub use view::{Functions, NodeStacks, Stack};
