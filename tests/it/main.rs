//! Tests of the library by behaviour, under the stock harness, in one executable.
//!
//! A test that needs its own process runs this executable again: see [`driven!`].
//!
//! Many tests come from OTP's `peer_SUITE.erl`. These cases of that suite are missing here:
//! - distribution, ssh, Docker and earlier releases: see the targets `erlang`, `hosts` and
//!   `programs`;
//! - adding a code path: an executable contains all its code;
//! - killing the channel handler of a peer: a thread cannot be killed alone.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests"
)]

#[macro_use]
extern crate support;

mod barrier;
mod boot;
mod bystanders;
mod call;
mod cluster;
mod connection;
mod console;
mod each;
mod eventually;
mod everywhere;
mod fault;
mod keeper;
mod limits;
mod lints;
mod logged;
mod mailbox;
mod nodes;
mod otp_manual;
mod own_macros;
mod program;
mod promises;
mod resources;
mod scope;
mod stop;
mod stopped;
mod variables;
