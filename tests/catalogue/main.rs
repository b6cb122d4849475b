//! A catalogue of ways in which a test with nodes fails, and whether its report begins with the cause.
//!
//! Each way is a test that fails, in a process of its own. `score` looks at the part of the report before the list of
//! nodes: does it name the node, the cause, and the line that is marked with the name of the way?
#![allow(missing_docs, clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "tests")]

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
