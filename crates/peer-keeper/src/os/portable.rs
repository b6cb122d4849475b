//! The back end for macOS and musl. It uses POSIX, `flock` and `/dev/fd`. Its functions are
//! documented on their counterparts in the `linux` module.

mod handle;
mod inherited;
mod leases;
mod orphans;
mod spawn;

pub use handle::ProcessHandle;
pub use inherited::close_inherited;
pub use leases::NameLease;
pub(crate) use orphans::Orphans;
pub use orphans::{has_tag, is_below_a_peer, kill_unkept, listed_children, new_tag};
pub(crate) use spawn::{RECEIVE_PRIVATELY, SignalFd, block_signals, close_from, spawn};

/// POSIX cannot change the user of one thread.
pub(crate) fn acting_as(_: u32, _: impl FnOnce() -> std::io::Result<()>) -> std::io::Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}
