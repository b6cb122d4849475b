//! The protocols that only an origin speaks, and the origin's end of a control connection.

pub(crate) mod link;
pub(crate) mod wire;
