//! The back end for Linux with the GNU C library.

mod build;
mod clone;
mod crash;
#[cfg(feature = "erlang")]
mod last_words;
#[cfg(feature = "stacks")]
mod map;
#[cfg(feature = "stacks")]
mod own_stack;
#[cfg(feature = "stacks")]
mod ptrace;
#[cfg(feature = "faults")]
pub(crate) mod seccomp;
mod signals;
#[cfg(feature = "stacks")]
mod tcp_info;
#[cfg(feature = "stacks")]
mod trace;
#[cfg(feature = "stacks")]
pub(crate) mod tracer;

pub(crate) use build::{build_id, libraries};
pub(crate) use clone::{SpawnPlan, spawn};
#[cfg(feature = "erlang")]
pub(crate) use crash::catch_crashes;
#[cfg(feature = "stacks")]
pub(crate) use crash::{CRASH_SIGNALS, has_exit_site};
pub(crate) use crash::{announce_crashes, crash_is_seen, expect_exit, report_stack_overflow, watch_this_thread};
#[cfg(feature = "erlang")]
pub(crate) use last_words::save_last_words;
#[cfg(feature = "stacks")]
pub(crate) use map::map_file;
#[cfg(feature = "stacks")]
pub(crate) use own_stack::{copy_own_stack, copy_stack, thread_id};
#[cfg(feature = "stacks")]
pub(crate) use ptrace::{Registers, TracedThread};
pub(crate) use signals::{SignalFd, block_signals, close_from, handles, next_ended};
#[cfg(feature = "stacks")]
pub(crate) use tcp_info::tcp_silence;
#[cfg(feature = "stacks")]
pub(crate) use trace::{Stop, StopCause, interrupt, next_stop, seize};
