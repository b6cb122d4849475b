//! The back end for Linux with the GNU C library.

mod ancestor_stderr;
mod cpu_turns;
mod files;
#[cfg(hosts)]
mod libraries;
mod limits;
mod machine;
mod memory_usage;
mod oom_kill;
mod pipe_backlog;
mod ports;
mod process_titles;
mod short_path;
#[cfg(erlang)]
mod tcp_owner;

pub use ancestor_stderr::{open_parent_stderr, open_stderr_of};
pub use files::files_open_for_writing;
pub(crate) use files::{OPEN_TO_ENTER, create_fifo_or_socket, is_on_local_file_system};
#[cfg(hosts)]
pub(crate) use libraries::loaded_libraries;
pub use limits::{read_limits, read_open_ports};
pub(crate) use machine::core_pattern;
pub(crate) use machine::{
    available_memory, awaits_crash_signal, boot_id, is_dumping_core, lacks_capability,
    out_of_memory_kills,
};
pub(crate) use oom_kill::read_memory_at_kill;
pub(crate) use pipe_backlog::PipeBacklog;
#[cfg(hosts)]
pub(crate) use ports::{default_interface, network_identity};
pub(crate) use ports::{ephemeral_ports, is_udp_port_bound, reserved_ports};
pub use process_titles::read_process_trees;
pub(crate) use short_path::ShortPath;
#[cfg(erlang)]
pub(crate) use tcp_owner::is_connected_to;
