//! Records the requests of clients and the replies that they received, and checks that a correct system could have
//! given those replies.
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

mod checker;
mod client;
mod explain;
pub(crate) mod file;
mod handle;
mod key_value;
mod linearizable;
mod log;
mod model;
mod operation;
mod registers;
mod requests;
mod search;
mod set;
mod verdict;

pub use checker::Checker;
pub use client::{Client, Invocation};
pub use handle::History;
pub(crate) use handle::observe;
pub use key_value::{KeyValue, KeyValueInput};
pub(crate) use log::{HistoryOwner, Recording};
pub use model::Model;
pub use registers::{RegisterInput, RegisterOutput, Registers};
pub use set::{Set, SetInput};
pub use verdict::Verdict;
