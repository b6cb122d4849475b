//! Support for running under valgrind. The process's executable is then valgrind's tool, and
//! `LD_PRELOAD` contains valgrind's libraries.

use std::ffi::{OsStr, OsString};
use std::sync::LazyLock;

const PRELOAD: &str = "LD_PRELOAD";

const LIBRARY: &str = "/vgpreload_";

pub fn is_running() -> bool {
    static IS_RUNNING: LazyLock<bool> =
        LazyLock::new(|| std::env::var(PRELOAD).is_ok_and(|all| all.contains(LIBRARY)));
    *IS_RUNNING
}

/// Removes valgrind's additions from an environment variable, for a new process that will not run
/// under valgrind. Returns `None` if nothing else remains.
pub fn without_valgrind(name: &OsStr, value: OsString) -> Option<OsString> {
    let Some(libraries) = value.to_str().filter(|_| name == PRELOAD && is_running()) else {
        return Some(value);
    };
    let others: Vec<_> = libraries
        .split(':')
        .filter(|library| !library.contains(LIBRARY))
        .collect();
    Some(others.join(":"))
        .filter(|others| !others.is_empty())
        .map(Into::into)
}
