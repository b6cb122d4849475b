//! The back end for Linux with the GNU C library.

mod files;
#[cfg(hosts)]
mod libraries;
mod limits;
mod locks;
mod machine;
mod parent;
mod ports;
mod short_path;
#[cfg(feature = "erlang")]
mod tcp_owner;
mod turns;

pub(crate) use files::{OPEN_TO_ENTER, written_files};
pub(crate) use machine::{awaits_crash_signal, is_dumping_core, out_of_memory_kills};
pub(crate) use ports::{ephemeral_ports, is_listed_for_udp, reserved_ports};
pub(crate) use short_path::ShortPath;

pub(crate) use machine::core_pattern;
#[cfg(feature = "erlang")]
pub(crate) use tcp_owner::is_connected_to;
#[cfg(hosts)]
pub(crate) use {
    libraries::libraries,
    ports::{default_interface, network_identity},
};
pub(crate) use {
    limits::read_limits,
    locks::{LOCK_RETRY, open_lock},
    machine::available_memory,
    parent::stderr_of_parent,
};
