//! Watches the test's connections for unanswered requests.
//!
//! `peer` does not see the content of a connection. It only reads the kernel's TCP counters of this
//! process's sockets, and pairs requests with replies by which side has sent data last.
//!
//! - `exchange` derives the status of the last request on one connection from its counters.
//! - `connections` keeps that status for all open and recently closed connections.
//! - `unanswered` runs the thread that reads the connections while a test runs.
//! - `snapshots` records the state of a test's nodes while one of its requests is unanswered.
//! - `replies` estimates how many requests the nodes have answered.

pub(crate) mod connections;
pub(crate) mod exchange;
pub(crate) mod replies;
pub(crate) mod snapshots;
pub(crate) mod unanswered;
