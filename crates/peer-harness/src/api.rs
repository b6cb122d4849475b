//! The functions of the harness that the body of a test calls.

pub(crate) mod cluster;
pub(crate) mod shared_call;
pub(crate) mod skip;
