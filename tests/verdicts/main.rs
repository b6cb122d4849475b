//! The verdict on a test whose peer crashes, and the lines of a pass that proves less than it seems
//! to.
//!
//! The matrix combines ways to die, kinds of peers, operations, timings and contexts, and runs a
//! seeded sample. `VERDICT_SEED=2` draws another one. `VERDICT_CELLS=all` runs all cells, and
//! `VERDICT_CELLS="Remote kill"` those with these words.
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

mod book;
mod caveats;
mod cell;
mod consumed;
mod dying;
mod matrix;
mod operations;
mod panics;
mod subject;

use peer::prelude::*;

/// Whether the kernel allows simulated disks.
async fn has_disks() -> bool {
    let Err(error) = ct_peer!({ program: "true", disk: true }).await else {
        return true;
    };
    let is_refused = error.is_bad_option() || error.to_string().contains("the kernel refuses");
    assert!(is_refused, "{error}");
    false
}

peer::main!();
