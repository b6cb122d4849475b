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
mod titles;
mod turns;

pub(crate) use files::OPEN_TO_ENTER;
pub use files::written_files;
#[cfg(hosts)]
pub(crate) use libraries::libraries;
pub use limits::{read_limits, read_open_ports};
pub(crate) use locks::{LOCK_RETRY, open_lock};
pub use machine::core_pattern;
pub(crate) use machine::{
    available_memory, awaits_crash_signal, is_dumping_core, lacks_capability, out_of_memory_kills,
};
pub use parent::{stderr_of, stderr_of_parent};
#[cfg(hosts)]
pub(crate) use ports::{default_interface, network_identity};
pub(crate) use ports::{ephemeral_ports, is_listed_for_udp, reserved_ports};
pub(crate) use short_path::ShortPath;
#[cfg(feature = "erlang")]
pub(crate) use tcp_owner::is_connected_to;
pub use titles::read_processes;
