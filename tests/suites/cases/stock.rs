//! The cases under the stock harness.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::unused_async,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests"
)]

mod cases;
mod rounds;
