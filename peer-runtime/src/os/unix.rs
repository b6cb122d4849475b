//! The code that the Linux back end and the portable back end share.

mod addresses;
mod build_id;
mod children;
pub(crate) mod crash_notice;
mod descriptors;
mod exit;
#[cfg(feature = "test")]
pub(crate) mod limits;
pub(crate) mod loader;
pub(crate) mod process_tag;
mod search;
pub(crate) mod secure_dir;
mod signals;
pub(crate) mod stack_copy;
mod start;
#[cfg(feature = "harness")]
mod terminate;
pub(crate) mod valgrind;
mod waker;

pub(crate) use addresses::{addresses, interfaces};
pub(crate) use build_id::build_id;
pub(crate) use children::{Exit, Intercept, SpawnPlan, Step, next_ended};
pub(crate) use descriptors::{SEND_QUIETLY, be_writable_when_sent, watch};
pub(crate) use exit::{at_exit, exit_now};
pub(crate) use search::find;
pub(super) use signals::reset_signals;
pub(crate) use signals::{dumps_core, handles, ignore_sigpipe, is_trap, signal_name};
pub(crate) use start::{Constructor, Start, before_main, remove_variable, set_variable};
#[cfg(feature = "harness")]
pub(crate) use terminate::{defer_signals, die_of};
pub(crate) use waker::poll_observed;
