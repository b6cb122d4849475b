//! The history checkers of the `peer` library. They check linearizability for registers, key-value
//! stores and your own models. They also check the isolation of transactions, and that sets and
//! logs neither lose nor invent elements.
//!
//! [`decide`] takes a list of recorded operations, and returns a [`Verdict`] with the rows of a
//! counterexample. [`file`](mod@file) converts operations to and from the bytes of a saved history.
//! This crate does no I/O, and reads the clock only to enforce the time limit of a check. Recording
//! the operations of a running test is the job of `peer-faults`. Use this crate only through
//! `peer::history`: its own interface changes without notice.
//!
//! Each algorithm is explained at the top of its module:
//!
//! | checker | modules |
//! |---|---|
//! | [`Registers`], [`KeyValue`], a [`Model`] | `search`, and the state machines in `registers`, `key_value` and `model` |
//! | [`Set`] | `set` and `durability` |
//! | [`Log`] | `log::records` and `durability` |
//! | [`Lists`] | `lists` |

mod checker;
mod custom;
mod durability;
mod explain;
pub mod file;
mod key_value;
mod linearizable;
mod lists;
mod log;
mod model;
mod numbering;
mod operation;
mod periods;
mod registers;
mod search;
mod set;
#[cfg(test)]
mod tests;
mod vacuous;
mod verdict;

pub use checker::{Checker, Op};
pub use custom::{Counterexample, Custom, decide_with};
pub use explain::{describe_in_full, format_times};
pub use key_value::{KeyValue, KeyValueInput};
pub use lists::{Isolation, Lists, Step};
pub use log::{Log, LogInput, LogOutput};
pub use model::Model;
pub use operation::{Operation, Outcome};
pub use periods::periods;
pub use registers::{RegisterInput, RegisterOutput, Registers};
pub use set::{Set, SetInput};
pub use verdict::{CheckResult, Limits, Verdict, decide};
