//! The back end for macOS and musl. It uses POSIX, `flock` and `/dev/fd`. Its functions are documented on their
//! counterparts in the `linux` module.

mod absent;
mod handle;
mod leases;
#[cfg(feature = "test")]
mod locks;
#[cfg(feature = "faults")]
pub(crate) mod network;
mod orphans;
mod short_path;
mod spawn;

pub(crate) use absent::*;
pub(crate) use handle::ProcessHandle;
pub(crate) use leases::NameLease;
pub(crate) use orphans::{Orphans, has_tag, kill_unkept, new_tag};
pub(crate) use short_path::ShortPath;
pub(crate) use spawn::{OPEN_TO_ENTER, RECEIVE_PRIVATELY, SignalFd, block_signals, close_from, spawn};
#[cfg(feature = "test")]
pub(crate) use {
    locks::{LOCK_RETRY, open_lock},
    orphans::is_below_a_peer,
};
