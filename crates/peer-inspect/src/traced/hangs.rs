//! Finds out why the nodes of a failed test hang: which thread or task waits for which.
//!
//! 1. `inspect` collects the threads and tasks of each node, which are called *actors*. It uses
//!    `holders` to learn what a thread holds, and `movement` to learn which actors make progress.
//! 2. `graph` joins the actors of all nodes into one wait-for graph, and `cycles` searches that
//!    graph for deadlocks. It asks `lock_holders` whether a wait for a file lock can end.
//! 3. `requests` finds the unanswered requests, and `chains` follows the waits behind each of them.
//! 4. `findings` runs steps 2 and 3, and gathers their results as the evidence for a report.
//!
//! Beside these steps, `missing` compares the actors of equal nodes, `listing` groups the actors of
//! a node for the saved stacks, and `signs` decides quickly whether an inspection is needed.

mod chains;
mod cycles;
pub(crate) mod findings;
pub(crate) mod graph;
mod holders;
pub(crate) mod inspect;
pub(crate) mod listing;
mod lock_holders;
pub(crate) mod missing;
mod movement;
pub(crate) mod requests;
pub(crate) mod signs;
