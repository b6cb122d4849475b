//! Processes on other hosts. The origin starts a relay there, behind `ssh` or another launcher: this executable, which
//! has a keeper of its own. One connection carries all processes of the host. Without the feature `hosts`, there is none.

#[cfg(not(feature = "hosts"))]
mod none;
#[cfg(feature = "hosts")]
mod relayed;

#[cfg(not(feature = "hosts"))]
pub(crate) use none::{HostConnection, Stay, connect, leave_all, serve_if_asked, spawn_beside};
#[cfg(feature = "hosts")]
pub(crate) use relayed::{HostConnection, Stay, connect, leave_all, serve_if_asked, spawn_beside};
