//! The shared memory of a clock, and the access to the memory and the descriptors of a node. This
//! is the only unsafe code of this crate.
#![allow(
    unsafe_code,
    reason = "this is the one place for it; each block says why it is sound"
)]

pub(crate) mod caller;
pub(crate) mod pages;
pub(crate) mod socket;
pub(crate) mod time;
pub(crate) mod timerfd;
