//! The origin's end of the control connection to a peer, and the message formats that nodes do not need.

pub(crate) mod link;
pub(crate) mod wire;
