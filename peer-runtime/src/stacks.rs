//! Inspects the threads and tasks of a node from outside, because a node that hangs cannot answer requests.
//!
//! `sample` stops the nodes for about a millisecond and copies their stacks. The slower steps, unwinding and
//! symbolizing, work on the copy. `inspect` reads tasks while the nodes run, `graph` builds a wait-for graph across all
//! nodes, and `findings` draws conclusions from that graph. Without the `stacks` feature, nothing is sampled.

mod crash_watch;
mod elf;
pub(crate) mod hang;
#[cfg(not(stacks))]
mod none;
#[cfg(stacks)]
mod traced;
mod view;

pub(crate) use crash_watch::{Condition, CrashWatch, Look, Tracing, is_traceable};
pub(crate) use elf::Elf;
#[cfg(not(stacks))]
pub(crate) use none::{OwnThread, Stacks, Watch, describe, of_crash, place_of_main};
#[cfg(all(fuzzing, stacks))]
pub(crate) use traced::garbage;
#[cfg(stacks)]
pub(crate) use traced::{OwnStack, OwnThread, Stacks, Watch, describe, of_crash, place_of_main};
#[cfg(feature = "harness")]
pub(crate) use view::Connection;
pub(crate) use view::{Functions, NodeStacks, Stack};
