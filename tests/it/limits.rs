//! Limits: many peers at once, a thousand restarts, too few descriptors and processes, and many
//! strangers on a port.
//!
//! The default run is short. `LIMITS_FULL=1` runs every test at its full length, and prints
//! figures: `LIMITS_FULL=1 cargo test --test it limits:: -- --nocapture --test-threads=1`.

mod boots;
mod restarts;
mod short;
mod soft;
mod strangers;

use peer::prelude::*;
use support::*;

/// The number of repetitions: `usual`, or `full` if `LIMITS_FULL` is set.
fn rounds(usual: usize, full: usize) -> usize {
    if std::env::var_os("LIMITS_FULL").is_some() {
        full
    } else {
        usual
    }
}

/// The number of descriptors that this process has open.
fn open_descriptors() -> usize {
    // This always includes the descriptor that reads the directory.
    std::fs::read_dir("/proc/self/fd").unwrap().count()
}
