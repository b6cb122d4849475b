//! The test networks of the `peer` library. Each member of a network has its own namespaces, and a
//! *switch* process forwards, drops and delays the frames between them.
//!
//! The origin starts its own executable as the switch, which calls [`serve_if_asked`] before
//! `main`. The module `network` has the origin's handle to it. This crate also replaces `connect`,
//! `bind` and the sending functions of the C library, so that the test's own sockets can reach the
//! members. Use it only through `peer`: its own interface changes without notice.
#![allow(
    missing_docs,
    missing_debug_implementations,
    reason = "only the other crates of `peer` use these items"
)]

mod capture;
pub mod forward;
pub mod forwarder;
pub mod frame;
mod link;
pub mod network;
mod os;
pub mod protocol;
pub mod rule;
mod serve;
pub mod subnet;
#[cfg(test)]
mod tests;
pub mod traffic;

pub use os::redirect_thread;
pub use serve::serve_if_asked;
