//! Resolves the path of a peer's program.

use std::path::{Path, PathBuf};

use crate::options::{Exec, StartOptions};
use crate::util::cargo;

/// The path of the program. A relative path is relative to the origin's directory, not to the peer's.
pub(crate) fn program_of(exec: &Exec, options: &StartOptions) -> PathBuf {
    if let Some(moved) = cargo::relocated(&exec.program) {
        return moved;
    }
    // The keeper searches `PATH` for a name without a directory.
    let is_path = exec.program.parent().is_some_and(|parent| parent != Path::new(""));
    if options.current_dir.is_some() && is_path {
        // `absolute` fails only if the origin's working directory no longer exists. In that case, the spawn fails too.
        std::path::absolute(&exec.program).unwrap_or_else(|_| exec.program.clone())
    } else {
        exec.program.clone()
    }
}
