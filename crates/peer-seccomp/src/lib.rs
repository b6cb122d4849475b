//! Seccomp filters for the `peer` library. A filter suspends chosen system calls, and its listener answers them.
//!
//! `peer-disk` and `peer-switch` share this code, and a build without the feature `faults` does not contain it. The crate
//! is empty on other platforms than Linux with glibc. Use it only through `peer`: its own interface changes without notice.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[doc(hidden)]
#[allow(missing_debug_implementations, reason = "only the other crates of `peer` use these items")]
mod os;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub use os::{Answer, Filter, Listener, Notification, Rule};
