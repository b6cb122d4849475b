//! Seccomp filters that suspend chosen system calls, and the listener that answers them.
//!
//! [`Rule`]s select the system calls, and a [`Filter`] is their compiled form. Installing a filter
//! gives a [`Listener`], which receives a [`Notification`] for each selected call. The calling
//! thread sleeps until the listener gives it an [`Answer`].
#![allow(
    unsafe_code,
    reason = "this is the one place for it; each block says why it is sound"
)]

mod filter;
mod kernel;
mod listener;
mod rule;

pub use filter::Filter;
pub use listener::{Answer, Listener, Notification};
pub use rule::Rule;
