//! The helpers of the previous release, with the stored files of this one.

#[path = "../release_c6cca3dc/support.rs"]
mod previous;

use std::path::{Path, PathBuf};

pub use previous::*;

#[allow(dead_code, reason = "only some targets and features read stored files")]
pub fn stored(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/release_5c6e9f81/stored").join(name)
}
