//! Tests with networks, under `peer::main!()`.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "tests"
)]

mod campaign;
mod failing;
mod mixed;

peer::main!();
