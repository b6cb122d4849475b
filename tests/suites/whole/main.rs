//! A target with its own hooks and time limit, under `peer::main!()`. `cargo test` does not run it;
//! other tests do.
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

mod whole;

peer::main!(timetrap = "2s");
