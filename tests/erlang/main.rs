//! Nodes of Erlang and Elixir as peers, and nodes of Rust as peers of Erlang, with the real `erl`.
//!
//! `peer::main!()` runs them: it reports a test whose program is missing as ignored, with the name
//! of the package.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests"
)]

mod book;
mod cluster;
mod distribution;
mod like_erl;
mod mydb;
mod origin;
mod peers;
mod prefix;
mod releases;
mod sockets;
mod terms;

peer::main!();
