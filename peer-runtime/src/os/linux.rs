//! The back end for Linux with the GNU C library.

mod clone;
mod crash;
#[cfg(feature = "faults")]
pub(crate) mod disk;
mod files;
mod handle;
#[cfg(stacks)]
mod inspect;
pub(crate) mod interception;
mod last_words;
mod leases;
mod libraries;
#[cfg(feature = "test")]
mod limits;
mod machine;
mod main_thread;
mod namespaces;
#[cfg(feature = "faults")]
pub(crate) mod network;
mod orphans;
mod own_process;
mod own_stack;
mod ports;
#[cfg(feature = "faults")]
pub(crate) mod seccomp;
mod short_path;
mod signals;
mod snapshot;
mod spawned_threads;
mod tcp_owner;
mod tcp_table;
mod wakeups;

pub(crate) use clone::spawn;
pub(crate) use crash::catch_crashes;
#[cfg(stacks)]
pub(crate) use crash::{CRASH_SIGNALS, has_exit_site};
pub(crate) use crash::{announce_crashes, crash_is_seen, expect_exit, has_unseen_crash, watch_this_thread};
pub(crate) use files::{
    OPEN_TO_ENTER, RECEIVE_PRIVATELY, input_of_origin, stderr_of_parent, terminal_variable, written_files,
};
pub(crate) use handle::ProcessHandle;
#[cfg(stacks)]
pub(crate) use inspect::*;
pub(crate) use last_words::save_last_words;
pub(crate) use leases::{LOCK_RETRY, NameLease, open_lock};
pub(crate) use libraries::libraries;
#[cfg(feature = "test")]
pub(crate) use limits::read_limits;
pub(crate) use machine::{available_memory, awaits_crash_signal, core_pattern, is_dumping_core, out_of_memory_kills};
pub(crate) use main_thread::MainThread;
pub(crate) use orphans::{Orphans, dies_with_parent, has_tag, is_below_a_peer, kill_unkept, listed_children, new_tag};
pub(crate) use own_process::{allow_debugger, at_exit_with, set_process_name, set_session_priority};
pub(crate) use own_stack::{copy_own_stack, copy_process, copy_stack, thread_id};
pub(crate) use ports::{default_interface, ephemeral_ports, is_listed_for_udp, network_identity, reserved_ports};
pub(crate) use short_path::ShortPath;
pub(crate) use signals::{SignalFd, block_signals, close_from};
pub(crate) use snapshot::Snapshot;
pub(crate) use spawned_threads::report_stack_overflow;
pub(crate) use tcp_owner::is_connected_to;
#[cfg(stacks)]
pub(crate) use tcp_table::{TcpRow, TcpState};
pub(crate) use wakeups::{Arrivals, Wakeups, acknowledge};
