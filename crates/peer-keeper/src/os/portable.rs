//! The back end for macOS and musl. It uses POSIX, `flock` and `/dev/fd`. Its functions are documented on their
//! counterparts in the `linux` module.

mod handle;
mod leases;
mod orphans;
mod spawn;

pub use handle::ProcessHandle;
pub use leases::NameLease;
pub(crate) use orphans::{Orphans, has_tag};
pub use orphans::{is_below_a_peer, kill_unkept, listed_children, new_tag};
pub(crate) use spawn::{RECEIVE_PRIVATELY, SignalFd, block_signals, close_from, spawn};
