//! A catalogue of ways in which a test with nodes fails, and whether its report begins with the cause.
//!
//! Each way is a test that fails, in a process of its own. `score` checks that the report blames the right node,
//! and that the same block names the cause and the line that is marked with the name of the way.
#![allow(missing_docs, clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "tests")]

mod blame;
mod boots;
mod crashes;
mod everyday;
mod hangs;
mod innocent;
mod outside;
mod panics;
mod refused;
mod score;
mod several;
mod shared;
