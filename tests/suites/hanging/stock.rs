//! The tests of `hanging.rs` under the stock harness.
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

mod evidence;
mod hanging;
mod lanes;
mod plain;
mod secrets;
mod terminal;
