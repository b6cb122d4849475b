//! Tests that hang or end the whole process, under `peer::main!()`. `cargo test` does not run them;
//! other tests do.
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

mod crashing;
mod evidence;
mod hanging;
mod lanes;
mod secrets;
mod terminal;

peer::main!();
