//! The values that users handle in both origins and nodes: mailboxes, barriers, and their encodings.

pub mod barrier;
pub mod block_on;
pub mod codec;
pub mod ip;
pub mod mailbox;
