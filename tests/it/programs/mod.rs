//! Peers that are not nodes: their options, when they are ready, their input and output, and how
//! they end.

mod command_line_tools;
mod copied_links;
mod ends;
mod from_command;
mod input_and_output;
mod options;
mod postgres;
mod readiness;
mod redis;
mod run;
mod sbin;
mod spawn;
mod timetrap_factor;
pub(crate) mod users;
mod working_directory;

use peer::Host;

/// Another host, for options that must be refused before it is contacted.
fn unreachable_host() -> Host {
    Host::command("false")
}
