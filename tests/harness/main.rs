//! Tests of the harness: they run suites as child processes, as a user does, and check what these print.
//!
//! The suites are in `suites/`, and their expected output is in `golden/`. `UPDATE_GOLDEN=1 cargo test --test harness`
//! writes the golden files again; read every line of the difference.
#![allow(missing_docs, clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "tests")]

mod budget;
mod bundles;
#[path = "suites/cases/cases.rs"]
mod cases;
mod dumps;
mod evidence;
mod golden;
mod groups;
mod reports;
mod results;
#[path = "suites/cases/rounds.rs"]
mod rounds;
mod runners;
mod runs;
mod skips;
mod slots;
mod suite;
#[path = "../it/support/process.rs"]
mod support;
mod whole;
