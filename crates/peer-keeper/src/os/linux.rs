//! The back end for Linux with the GNU C library.

mod clone;
mod handle;
mod hold;
mod leases;
mod namespaces;
mod orphans;
mod signals;
mod user;

pub(crate) use clone::spawn;
pub use handle::ProcessHandle;
pub use leases::NameLease;
pub(crate) use orphans::Orphans;
pub use orphans::{has_tag, is_below_a_peer, kill_unkept, listed_children, new_tag};
pub(crate) use signals::{SignalFd, block_signals, close_from};
pub(crate) use user::acting_as;

/// Children do not inherit descriptors that are received with this flag.
pub(crate) const RECEIVE_PRIVATELY: rustix::net::RecvFlags = rustix::net::RecvFlags::CMSG_CLOEXEC;

/// Closes the descriptors that this process has inherited by accident. There are none on Linux,
/// where a descriptor has its close-on-exec flag from the start.
pub fn close_inherited(_: &peer_base::os::Start) {}
