//! The traffic with a running peer: `send` writes calls, messages and input, and `connection` reads
//! replies and output.
//!
//! It may use `state`, and the subjects before that one in `lib.rs`.
//! It neither starts nor stops a peer.

mod barrier;
pub(crate) mod begin;
pub(crate) mod call;
pub(crate) mod call_all;
pub(crate) mod callee;
pub(crate) mod changed_values;
pub(crate) mod connection;
mod destructor;
mod discard;
pub(crate) mod drop_queue;
mod first_failure;
pub(crate) mod heartbeat;
pub(crate) mod lost_errors;
pub(crate) mod node_queries;
mod not_run;
pub(crate) mod object;
pub(crate) mod obstacles;
pub(crate) mod request_trace;
pub(crate) mod send;
pub(crate) mod spawned_tasks;
mod untyped_call;
