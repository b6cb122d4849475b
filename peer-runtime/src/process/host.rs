//! Runs processes on other hosts. The origin uses `ssh` or another launcher to start a relay on the host. The relay is
//! a copy of this executable, with its own keeper. A single connection carries the I/O of all processes on that host.
//! This requires the feature `hosts`.

#[cfg(not(hosts))]
mod none;
#[cfg(hosts)]
mod relayed;

#[cfg(not(hosts))]
pub(crate) use none::HostConnection;
#[cfg(not(hosts))]
pub(crate) use none::HostLease;
#[cfg(not(hosts))]
pub(crate) use none::connect;
#[cfg(not(hosts))]
pub use none::leave_all;
#[cfg(not(hosts))]
pub(crate) use none::serve_if_asked;
#[cfg(not(hosts))]
pub(crate) use none::spawn_beside;
#[cfg(hosts)]
pub(crate) use relayed::HostConnection;
#[cfg(hosts)]
pub(crate) use relayed::HostLease;
#[cfg(hosts)]
pub(crate) use relayed::connect;
#[cfg(hosts)]
pub use relayed::leave_all;
#[cfg(hosts)]
pub(crate) use relayed::serve_if_asked;
#[cfg(hosts)]
pub(crate) use relayed::spawn_beside;
