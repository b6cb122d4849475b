//! Tests with networks, under libtest.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "tests"
)]

mod campaign;
mod mixed;
