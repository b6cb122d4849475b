//! Records the requests of clients and the replies that they received, and checks that a correct system could have
//! given those replies.
//!
//! Needs the feature `faults`.
//!
//! A [`History`] has one of these checkers:
//!
//! | checker | operations | checks |
//! |---|---|---|
//! | [`Registers`] | read, write, delete, compare-and-set | linearizability |
//! | [`KeyValue`] | get, put, append | linearizability |
//! | your [`Model`] | yours | linearizability |
//! | [`Set`] | add, read | lost and invented elements |
//!
//! ```
//! use peer::history::{History, Registers, Verdict};
//! # #[tokio::main] async fn main() {
//! let history = History::<Registers<u64>>::new();
//! history.client(0).write("x", 1, async { std::io::Result::Ok(()) }).await;
//! history.client(1).read("x", async { std::io::Result::Ok(None) }).await;
//! assert!(matches!(history.verdict(), Verdict::Invalid(_)));
//! # }
//! ```

mod client;
mod handle;
mod log;
mod requests;

pub use client::{Client, Invocation};
pub use handle::History;
pub(crate) use handle::observe;
pub(crate) use log::{HistoryOwner, Recording};
pub use peer_history::{
    Checker, KeyValue, KeyValueInput, Model, RegisterInput, RegisterOutput, Registers, Set, SetInput, Verdict,
};
