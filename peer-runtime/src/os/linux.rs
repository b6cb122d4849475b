//! The back end for Linux with the GNU C library.

mod clone;
#[cfg(feature = "faults")]
pub(crate) mod disk;
mod files;
mod handle;
mod hold;
mod leases;
#[cfg(hosts)]
mod libraries;
#[cfg(feature = "test")]
mod limits;
#[cfg(feature = "test")]
mod locks;
mod machine;
mod namespaces;
#[cfg(feature = "faults")]
pub(crate) mod network;
mod orphans;
#[cfg(feature = "test")]
mod parent;
mod ports;
#[cfg(feature = "faults")]
pub(crate) mod seccomp;
mod short_path;
mod signals;
#[cfg(feature = "erlang")]
mod tcp_owner;
#[cfg(feature = "test")]
mod turns;

pub(crate) use clone::spawn;
pub(crate) use files::{OPEN_TO_ENTER, RECEIVE_PRIVATELY, written_files};
pub(crate) use handle::ProcessHandle;
pub(crate) use leases::NameLease;
pub(crate) use machine::{awaits_crash_signal, is_dumping_core, out_of_memory_kills};
pub(crate) use orphans::{Orphans, has_tag, kill_unkept, listed_children, new_tag};
pub(crate) use ports::{ephemeral_ports, is_listed_for_udp, reserved_ports};
pub(crate) use short_path::ShortPath;
pub(crate) use signals::{SignalFd, block_signals, close_from};

#[cfg(feature = "harness")]
pub(crate) use machine::core_pattern;
#[cfg(feature = "erlang")]
pub(crate) use tcp_owner::is_connected_to;
#[cfg(hosts)]
pub(crate) use {
    libraries::libraries,
    ports::{default_interface, network_identity},
};
#[cfg(feature = "test")]
pub(crate) use {
    limits::read_limits,
    locks::{LOCK_RETRY, open_lock},
    machine::available_memory,
    orphans::is_below_a_peer,
    parent::stderr_of_parent,
};
