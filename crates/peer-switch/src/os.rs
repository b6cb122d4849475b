//! Namespaces, and the sockets in them. This is the only unsafe code of this crate.
#![allow(
    unsafe_code,
    reason = "this is the one place for it; each block says why it is sound"
)]

#[cfg(linux_backend)]
mod linux;
#[cfg(linux_backend)]
pub use linux::*;
#[cfg(not(linux_backend))]
mod portable;
#[cfg(not(linux_backend))]
pub use portable::*;
