//! Every incident fails its test or is a warning, in each kind of scope, and a healthy server
//! causes none.
//!
//! `matrix` takes its expectations from the first table of `docs/src/crashes.md`. `tests/verdicts`
//! covers the second one.
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

mod answers;
mod book;
mod exceptions;
mod explanations;
mod faults;
mod final_status;
mod formats;
mod healthy;
mod lost;
mod matrix;
mod owners;
mod plain_tests;
mod scenario;
mod scopes;
mod servers;
mod stop_order;
mod strict;
