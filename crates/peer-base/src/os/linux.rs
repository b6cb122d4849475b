//! The back end for Linux with the GNU C library.

mod crash;
mod last_words;
mod main_thread;
mod offset_table;
mod own_process;
mod own_stack;
mod snapshot;
mod spawned_threads;
mod wakeups;

pub use crash::catch_crashes;
pub use crash::{CRASH_SIGNALS, has_exit_site};
pub use crash::{
    announce_crashes, crash_is_seen, expect_exit, has_unseen_crash, watch_this_thread,
};
pub use last_words::save_last_words;
pub use main_thread::MainThread;
pub use own_process::{
    allow_debugger, at_exit_with, dies_with_parent, input_of_origin, set_process_name,
    set_session_priority, terminal_variable,
};
pub use own_stack::{copy_own_stack, copy_process, copy_stack, thread_id};
pub use snapshot::Snapshot;
pub use spawned_threads::{on_spawn, report_stack_overflow};
pub use wakeups::{Arrivals, Wakeups, acknowledge};
