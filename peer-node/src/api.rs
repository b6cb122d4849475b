//! The public types that work in both the origin and a node: mailboxes, barriers, and their
//! encodings.

pub mod barrier;
pub mod block_on;
pub mod codec;
pub mod ip;
pub mod mailbox;
pub mod value;
