//! Support for running under valgrind. The process's executable is then valgrind's tool, and
//! `LD_PRELOAD` contains valgrind's libraries.

use std::ffi::{OsStr, OsString};
use std::sync::LazyLock;

const PRELOAD: &str = "LD_PRELOAD";

/// A part of the path of each library that valgrind preloads.
const LIBRARY: &str = "/vgpreload_";

pub fn is_running() -> bool {
    static IS_RUNNING: LazyLock<bool> =
        LazyLock::new(|| std::env::var(PRELOAD).is_ok_and(|libraries| libraries.contains(LIBRARY)));
    *IS_RUNNING
}

/// Removes valgrind's additions from an environment variable, for a new process that will not run
/// under valgrind. Returns `None` if nothing else remains.
pub fn without_valgrind(name: &OsStr, value: OsString) -> Option<OsString> {
    let Some(libraries) = value.to_str() else {
        return Some(value);
    };
    if name != PRELOAD || !is_running() {
        return Some(value);
    }

    let other_libraries: Vec<_> = libraries
        .split(':')
        .filter(|library| !library.contains(LIBRARY))
        .collect();
    let new_value = other_libraries.join(":");
    if new_value.is_empty() {
        None
    } else {
        Some(new_value.into())
    }
}
