//! The back end for Linux with the GNU C library.

mod clone;
mod crash;
mod files;
mod handle;
#[cfg(feature = "erlang")]
mod last_words;
mod leases;
mod libraries;
mod machine;
#[cfg(feature = "stacks")]
mod map;
mod orphans;
mod own_process;
#[cfg(feature = "stacks")]
mod own_stack;
mod ports;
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

pub(crate) use clone::spawn;
#[cfg(feature = "erlang")]
pub(crate) use crash::catch_crashes;
#[cfg(feature = "stacks")]
pub(crate) use crash::{CRASH_SIGNALS, has_exit_site};
pub(crate) use crash::{announce_crashes, crash_is_seen, expect_exit, report_stack_overflow, watch_this_thread};
pub(crate) use files::{
    OPEN_TO_ENTER, RECEIVE_PRIVATELY, input_of_origin, stderr_of_parent, terminal_variable, written_files,
};
pub(crate) use handle::ProcessHandle;
#[cfg(feature = "erlang")]
pub(crate) use last_words::save_last_words;
pub(crate) use leases::{LOCK_RETRY, NameLease, open_lock};
pub(crate) use libraries::libraries;
pub(crate) use machine::{available_memory, core_pattern, is_dumping_core, out_of_memory_kills};
#[cfg(feature = "stacks")]
pub(crate) use map::map_file;
pub(crate) use orphans::{Orphans, dies_with_parent, has_tag, is_below_a_peer, kill_unkept, listed_children, new_tag};
pub(crate) use own_process::{allow_debugger, at_exit_with, set_process_name, set_session_priority, waits_of_main};
#[cfg(feature = "stacks")]
pub(crate) use own_stack::{copy_own_stack, copy_stack, thread_id};
pub(crate) use ports::{default_interface, ephemeral_ports, is_listed_for_udp, network_identity, reserved_ports};
#[cfg(feature = "stacks")]
pub(crate) use ptrace::{Registers, TracedThread};
pub(crate) use signals::{SignalFd, block_signals, close_from};
#[cfg(feature = "stacks")]
pub(crate) use tcp_info::tcp_silence;
#[cfg(feature = "stacks")]
pub(crate) use trace::{Stop, StopCause, interrupt, next_stop, seize};
