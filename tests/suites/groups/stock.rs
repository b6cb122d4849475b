//! The tests of `everywhere.rs` under the stock harness.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::unused_async,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests"
)]

mod everywhere;

/// Only `suite_groups` keeps a trace.
fn trace(_: &str) {}
