//! The tests of `suite_whole` under the stock harness, where `peer::main!` only sets the time
//! limit.
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

mod whole;

peer::main!(timetrap = "2s");
