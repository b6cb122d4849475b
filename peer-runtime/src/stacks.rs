//! The threads and tasks of a node, taken from outside: a node that hangs answers nothing.
//!
//! `sample` stops the nodes for about a millisecond and copies their stacks. What takes longer, to unwind the stacks and
//! to name their frames, works on the copy. `inspect` reads tasks while the nodes run, `graph` links the
//! waits of all nodes, and `findings` says what they show.
//! Without the feature `stacks`, nothing is sampled.

pub(crate) mod awaits;
pub(crate) mod hang;
#[cfg(not(stacks))]
mod none;
pub(crate) mod trace;
#[cfg(stacks)]
mod traced;
mod view;

#[cfg(not(stacks))]
pub(crate) use none::{OwnStack, OwnThread, Stacks, Watch, copied, describe, of_crash, place_of_main};
#[cfg(all(fuzzing, stacks))]
pub(crate) use traced::garbage;
#[cfg(stacks)]
pub(crate) use traced::{Handler, InHandler, Sample, in_handler};
#[cfg(stacks)]
pub(crate) use traced::{OwnStack, OwnThread, Stacks, Watch, copied, describe, of_crash, place_of_main};
#[cfg(feature = "harness")]
pub(crate) use view::Connection;
pub(crate) use view::{Functions, NodeStacks, Stack};
