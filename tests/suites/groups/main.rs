//! Groups that pass, fail, skip, hang and crash on purpose. `tests/harness/groups.rs` runs them as
//! a user does.
//!
//! Each module is a scenario. The file that `TRACE` names records what happens in which order.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::unused_async,
    reason = "tests"
)]

mod abandoned;
mod barriers;
mod blocked;
mod conditions;
mod controls;
mod crashes;
mod directories;
mod dropped;
mod ends;
mod everywhere;
mod given;
mod infrastructure;
mod inits;
mod interrupted;
mod levels;
mod nodes;
mod order;
mod panics;
mod parallel;
mod repeat;
mod sequence;
mod shuffles;
mod stops;
mod traps;
mod unread;
mod verdicts;

use std::io::Write;

/// Adds a line to the trace, in one write, so that concurrent lines do not mix.
fn trace(what: &str) {
    let Some(path) = std::env::var_os("TRACE") else {
        return;
    };
    let mut file = std::fs::File::options().append(true).open(path).unwrap();
    file.write_all(format!("{what}\n").as_bytes()).unwrap();
}

peer::main!();
