//! The operating-system boundary, and the only unsafe code.
#![allow(unsafe_code, reason = "this is the one place for it; each block says why it is sound")]

mod unix;
pub(crate) use unix::*;

#[cfg(linux_backend)]
mod linux;
#[cfg(linux_backend)]
pub(crate) use linux::*;

pub(crate) mod tree;
