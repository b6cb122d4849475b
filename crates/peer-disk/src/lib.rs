//! The simulated disk of the `peer` library. It tracks which data a process has synced in its
//! directory, so that a power loss can discard the rest.
//!
//! A `Device` is the handle to one disk, and reports what happens to it as `DiskEvent`s. The
//! module `crash` has the states that a power loss can leave, as plain data. Disks need Linux with
//! glibc; elsewhere a `Device` cannot be created. Use this crate only through `peer`: its own
//! interface changes without notice.
//!
//! To learn how the disk works, begin with the module `simulated`.
#![allow(
    missing_docs,
    missing_debug_implementations,
    reason = "only the other crates of `peer` use these items"
)]
#![cfg_attr(not(linux_backend), allow(unused, reason = "no disk exists there"))]

pub mod crash;
mod event;
#[cfg(not(linux_backend))]
mod none;
mod options;
#[cfg(linux_backend)]
mod os;
#[cfg(linux_backend)]
mod simulated;

pub use event::{DiskEvent, Observer, SyncFollower, SyncHold, SyncMoment};
#[cfg(not(linux_backend))]
pub use none::Device;
pub use options::DeviceOptions;
#[cfg(linux_backend)]
pub use simulated::Device;
