//! The implementation of the `stacks` feature.
//!
//! A hung node may not answer, so the origin inspects it from outside. The node has to help only if
//! it runs on another host, or if the kernel refuses `ptrace`.
//!
//! The data takes these forms on its way to a report:
//!
//! ```text
//! module      result        content
//! sample      Sample        the registers and the raw stacks of a process
//! unwind      RawFrame      the code address of each frame of a stack
//! symbolize   Thread        the functions and source locations of these frames
//! actor       Actor         what a thread, or a task that `tasks` has read, holds and waits for
//! hangs       HangEvidence  deadlocks and wait chains among the actors of all nodes
//! ```

mod actor;
mod blocked;
mod budget;
mod code;
mod core_sample;
mod crash;
mod file_locks;
#[cfg(fuzzing)]
pub mod garbage;
mod handler;
mod hangs;
mod locations;
mod memory;
mod module;
mod progress;
mod sample;
mod sampled_nodes;
mod sockets;
mod stacks;
mod symbolize;
mod tasks;
mod thread;
mod traffic;
mod unwind;

pub use blocked::BlockedStack;
pub use core_sample::{describe_core, find_crashing_frame};
pub use crash::{describe_crash, sample_crash};
pub use file_locks::{file_lock_waits, is_own_lock_awaited};
pub(crate) use handler::{
    DeliveredSignal, Handler, HandlerSearchResult, StackDepth, find_running_handler,
};
pub use hangs::signs::may_hang;
pub use locations::{OwnFuture, OwnStack, OwnThread, locate_main_thread};
pub use sample::Sample;
pub use stacks::Stacks;
pub use traffic::replies::{count_replies, replies};
pub use traffic::unanswered::Watch;
