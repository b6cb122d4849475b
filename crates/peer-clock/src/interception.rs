//! Answers the intercepted calls of a node, and gives each new program its clock.

mod calls;
mod exec;
mod reads;
pub(crate) mod service;
