//! The back end for macOS and musl. The module `linux` documents its functions.

mod own_process;
mod stubs;
mod wakeups;

pub use own_process::{allow_debugger, at_exit_with_status, origin_stdin_path, terminal_variable};
pub use stubs::*;
pub use wakeups::{StreamReadiness, Wakeups};
