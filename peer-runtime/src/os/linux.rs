//! The back end for Linux with the GNU C library.

mod clone;
#[cfg(feature = "faults")]
pub(crate) mod disk;
mod files;
mod handle;
pub(crate) mod interception;
mod leases;
mod libraries;
#[cfg(feature = "test")]
mod limits;
mod machine;
mod namespaces;
#[cfg(feature = "faults")]
pub(crate) mod network;
mod orphans;
mod ports;
#[cfg(feature = "faults")]
pub(crate) mod seccomp;
mod short_path;
mod signals;
mod tcp_owner;

pub(crate) use clone::spawn;
pub(crate) use files::{OPEN_TO_ENTER, RECEIVE_PRIVATELY, stderr_of_parent, written_files};
pub(crate) use handle::ProcessHandle;
pub(crate) use leases::{LOCK_RETRY, NameLease, open_lock};
pub(crate) use libraries::libraries;
#[cfg(feature = "test")]
pub(crate) use limits::read_limits;
pub(crate) use machine::{available_memory, awaits_crash_signal, core_pattern, is_dumping_core, out_of_memory_kills};
pub(crate) use orphans::{Orphans, has_tag, is_below_a_peer, kill_unkept, listed_children, new_tag};
pub(crate) use ports::{default_interface, ephemeral_ports, is_listed_for_udp, network_identity, reserved_ports};
pub(crate) use short_path::ShortPath;
pub(crate) use signals::{SignalFd, block_signals, close_from};
pub(crate) use tcp_owner::is_connected_to;
