//! The values that users pass to both origins and nodes: options, mailboxes and barriers.

pub(crate) mod barrier;
pub(crate) mod block_on;
pub(crate) mod codec;
pub(crate) mod ip;
pub(crate) mod look;
pub(crate) mod mailbox;
pub(crate) mod observation;
pub(crate) mod options;
pub(crate) mod owner;
pub(crate) mod peer_ip;
pub(crate) mod unexpected_exit;
pub(crate) mod verdict;
