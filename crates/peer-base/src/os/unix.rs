//! The code that the Linux back end and the portable back end share.

mod build_id;
pub mod crash_notice;
mod descriptors;
mod exit;
pub mod loader;
pub mod open_files;
mod search;
pub mod secure_dir;
mod signals;
pub mod stack_copy;
mod start;
pub mod valgrind;
mod waker;

pub use build_id::{build_id, reads_values};
pub use descriptors::{SEND_QUIETLY, be_writable_when_sent, watch};
pub use exit::{at_exit, exit_now};
pub use search::find;
pub use signals::reset_signals;
pub use signals::{dumps_core, handles, ignore_sigpipe};
pub(crate) use signals::{is_crash_signal, is_trap, signal_name};
pub use start::Constructor;
pub(crate) use start::remove_variable;
pub use start::{Start, before_main, set_variable};
pub use waker::poll_observed;
