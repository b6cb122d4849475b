//! Seccomp filters for the `peer` library. A filter suspends chosen system calls, and its listener
//! answers them.
//!
//! `peer-disk`, `peer-clock` and `peer-switch` share this code, and a build without the feature
//! `faults` does not contain it. It needs Linux with glibc. Use it only through `peer`: its own
//! interface changes without notice.
#![allow(
    missing_docs,
    missing_debug_implementations,
    reason = "only the other crates of `peer` use these items"
)]

#[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), path = "none.rs")]
mod interception;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod os;

pub use interception::{Interception, Service, prepare_interception};
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub use os::{Answer, Filter, Listener, Notification, Rule};
