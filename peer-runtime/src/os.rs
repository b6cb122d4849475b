//! The only unsafe code: safe functions around platform calls that have no safe form.
#![allow(unsafe_code, reason = "this is the one place for it; each block says why it is sound")]

use std::ffi::{c_int, c_void};
use std::io;
use std::os::fd::OwnedFd;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

mod addresses;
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
mod signals;
mod start;
#[cfg(feature = "stacks")]
mod tcp_info;
#[cfg(feature = "harness")]
mod terminate;
#[cfg(feature = "stacks")]
mod trace;
mod waker;

pub(crate) mod crash_notice;
pub(crate) mod elf;
pub(crate) mod loader;
pub(crate) mod process_tag;
pub(crate) mod secure_dir;
#[cfg(feature = "stacks")]
pub(crate) mod tracer;
pub(crate) mod tree;

pub(crate) use addresses::{addresses, interfaces};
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
pub(crate) use start::{Constructor, Start, before_main, remove_variable, set_variable};
#[cfg(feature = "stacks")]
pub(crate) use tcp_info::tcp_silence;
#[cfg(feature = "harness")]
pub(crate) use terminate::{defer_signals, die_of};
#[cfg(feature = "stacks")]
pub(crate) use trace::{Stop, StopCause, interrupt, next_stop, seize};
pub(crate) use waker::poll_observed;

/// Ends the process at once: no destructor, no `atexit` handler, nothing that could block.
pub(crate) fn exit_now(status: i32) -> ! {
    // SAFETY: `_exit` takes any status, and does not return.
    unsafe { libc::_exit(status) }
}

/// Ignores SIGPIPE, so that writing to a closed pipe is an error. The standard library does the same before every Rust
/// `main`.
pub(crate) fn ignore_sigpipe() {
    // SAFETY: SIG_IGN runs no code.
    unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
}

/// Registers a descriptor with the I/O thread, which must be the current runtime.
pub(crate) fn watch(fd: OwnedFd, interest: Interest) -> io::Result<AsyncFd<OwnedFd>> {
    #[allow(deprecated, reason = "it is sound for an `OwnedFd`, and older versions of tokio lack its replacement")]
    AsyncFd::with_interest(fd, interest)
}

/// Runs `run` when main returns or the process calls `exit`; also in a forked child that does.
pub(crate) fn at_exit(run: extern "C" fn()) {
    // SAFETY: a function without arguments, which lives as long as the process. Without memory it is not registered.
    let _ = unsafe { libc::atexit(run) };
}

unsafe extern "C" {
    /// Of the GNU C library.
    fn on_exit(run: extern "C" fn(c_int, *mut c_void), argument: *mut c_void) -> c_int;
}

/// Runs `run` with the exit status when main returns or the process calls `exit`.
pub(crate) fn at_exit_with(run: extern "C" fn(c_int, *mut c_void)) {
    // SAFETY: a function that lives as long as the process; the C library only passes the pointer on.
    let _ = unsafe { on_exit(run, std::ptr::null_mut()) };
}
