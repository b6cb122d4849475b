//! Processes on other hosts. The origin starts a relay there, behind `ssh` or another launcher: this executable, which
//! has a keeper of its own. One connection carries all processes of the host. Without the feature `hosts`, there is none.

#[cfg(not(hosts))]
mod none;
#[cfg(hosts)]
mod relayed;

#[cfg(not(hosts))]
pub(crate) use none::{HostConnection, Stay, connect, leave_all, serve_if_asked, spawn_beside};
#[cfg(hosts)]
pub(crate) use relayed::{HostConnection, Stay, connect, leave_all, serve_if_asked, spawn_beside};
