//! Records the requests of clients and the replies that they received, and checks that a correct
//! system could have given those replies.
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
//! | [`Log`] | append, poll, read | lost, duplicated, reordered and invented records; replicas that disagree |
//! | [`Lists`] | transactions that read and append | an [`Isolation`] level |
//! | [`Custom`] | yours | your function, with [`History::check_with`] |
//!
//! ```
//! use peer::history::{History, Registers, Verdict};
//! # #[tokio::main] async fn main() {
//! let history = History::<Registers<u64>>::new();
//! history
//!     .client(0)
//!     .write("x", 1, async { std::io::Result::Ok(()) })
//!     .await;
//! history
//!     .client(1)
//!     .read("x", async { std::io::Result::Ok(None) })
//!     .await;
//! assert!(matches!(history.verdict(), Verdict::Invalid(_)));
//! # }
//! ```

mod any_history;
mod choices;
mod client;
mod final_reads;
mod handle;
mod keys;
mod last_writes;
mod log;
mod outage;
mod request_error;
mod requests;
mod retries;
mod unsent;
mod workload;

pub(crate) use any_history::{AnyHistory, ChangeCounts, find_violation};
pub use client::{Client, Invocation};
pub use handle::History;
pub(crate) use handle::install_observer;
pub(crate) use log::{ClientTiming, HistoryOwner};
pub(crate) use outage::{Outage, RequestGroup, Requests};
pub use peer_history::{
    Checker, Counterexample, Custom, Isolation, KeyValue, KeyValueInput, Lists, Log, LogInput,
    LogOutput, Model, Operation, Outcome, RegisterInput, RegisterOutput, Registers, Set, SetInput,
    Step, Verdict,
};
pub use request_error::RequestError;
pub use workload::Workload;
