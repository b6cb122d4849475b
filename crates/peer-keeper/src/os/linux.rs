//! The back end for Linux with the GNU C library.

mod clone;
mod exec_stop;
mod handle;
mod killed;
mod leases;
mod namespaces;
mod orphans;
mod signals;
mod user;

pub(crate) use clone::spawn;
pub use handle::ProcessHandle;
pub(crate) use killed::examine_killed;
pub use leases::NameLease;
pub(crate) use orphans::OrphanTracker;
pub use orphans::{descends_from_peer, has_tag, kill_after_keeper_loss, listed_children, new_tag};
pub(crate) use signals::{SignalFd, block_signals, close_from};
pub(crate) use user::with_effective_user;

/// Children do not inherit descriptors that are received with this flag.
pub(crate) const RECV_CLOSE_ON_EXEC: rustix::net::RecvFlags = rustix::net::RecvFlags::CMSG_CLOEXEC;

/// Closes the descriptors that this process has inherited by accident. There are none on Linux,
/// where a descriptor has its close-on-exec flag from the start.
pub fn close_inherited(_: &peer_base::os::BeforeMain) {}
