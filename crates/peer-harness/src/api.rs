//! The functions of the harness that the body of a test calls.

pub(crate) mod cluster;
pub mod secrets;
pub(crate) mod shared_call;
pub(crate) mod skip;
pub(crate) mod slow_step;
