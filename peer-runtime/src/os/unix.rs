//! What every back end shares.

mod addresses;
pub(crate) mod crash_notice;
pub(crate) mod elf;
mod exit;
pub(crate) mod loader;
pub(crate) mod process_tag;
pub(crate) mod secure_dir;
mod start;
#[cfg(feature = "harness")]
mod terminate;
mod waker;

pub(crate) use addresses::{addresses, interfaces};
pub(crate) use exit::{at_exit, at_exit_with, exit_now, ignore_sigpipe, watch};
pub(crate) use start::{Constructor, Start, before_main, remove_variable, set_variable};
#[cfg(feature = "harness")]
pub(crate) use terminate::{defer_signals, die_of};
pub(crate) use waker::poll_observed;
