//! The operating-system boundary: the only unsafe code, and the only code that uses more than POSIX.
//!
//! `linux` and `portable` are two back ends with the same functions, and `build.rs` selects one of them. Both build on
//! the modules `unix`, `processes` and `image`. Only `processes` and `image` contain macOS-specific files.
#![allow(unsafe_code, reason = "this is the one place for it; each block says why it is sound")]

mod image;
pub(crate) mod processes;

mod unix;
pub(crate) use unix::*;

#[cfg(linux_backend)]
mod linux;
#[cfg(linux_backend)]
pub(crate) use linux::*;
#[cfg(not(linux_backend))]
mod portable;
#[cfg(not(linux_backend))]
pub(crate) use portable::*;

pub(crate) mod byte_vec;
pub(crate) mod thread;
pub(crate) mod tree;
