//! A replicated store of strings: `openraft` with a log on disk and a network over TCP.
//!
//! Nothing here knows `peer`. The tests start each member in a process of its own.

mod bug;
mod client;
mod journal;
mod member;
mod network;
mod replica;
mod request;
mod server;
mod store;

pub use client::Cluster;
pub use member::Member;
pub use replica::Replica;
pub use server::serve;
