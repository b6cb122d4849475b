//! Tests of the harness: they run suites as child processes, as a user does, and check what these
//! print.
//!
//! The suites are in `tests/suites/`, and their expected output is in `golden/`.
//! `UPDATE_GOLDEN=1 cargo test --test harness` writes the golden files again; read every line of
//! the difference.
//!
//! Only `wording.rs` pins the sentences of a report. Other tests check typed fields and the data of
//! their suite.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests"
)]

mod bundles;
mod commands;
mod events;
mod evidence;
mod facts;
mod golden;
mod groups;
mod lanes;
mod ranks;
mod reports;
mod results;
mod runners;
mod secrets;
mod skips;
mod slots;
mod terminal;
mod whole;
mod wording;
