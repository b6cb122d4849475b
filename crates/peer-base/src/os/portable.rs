//! The back end for macOS and musl. The module `linux` documents its functions.

mod absent;
mod own_process;
mod wakeups;

pub use absent::*;
pub use own_process::{allow_debugger, at_exit_with, input_of_origin, terminal_variable};
pub use wakeups::{Arrivals, Wakeups};
