//! In a container, and on a host that lacks its libraries, this executable runs from a *portable copy*: a folder that also
//! has its loader and its libraries.
//!
//! The loader finds the libraries by a variable. Programs of the host must not see it, so each process of this executable
//! hides it at its start, and gives it only to the next one.

use std::sync::OnceLock;

use crate::sys::{self, Start};

/// The end of the path of a portable copy. In a container, it is the whole path.
pub(crate) const PORTABLE: &str = "/peer-portable";
/// The variable with that path.
pub(crate) const LIBRARY_PATH: &str = "LD_LIBRARY_PATH";

static FOLDER: OnceLock<String> = OnceLock::new();

/// Hides the variable from this process and its children.
pub(crate) fn hide_variable(start: &Start) {
    if let Ok(folder) = std::env::var(LIBRARY_PATH)
        && folder.ends_with(PORTABLE)
    {
        sys::remove_variable(start, LIBRARY_PATH);
        let _ = FOLDER.set(folder); // Runs once, before main.
    }
}

/// The variable, if a process of this executable needs it to start.
pub(crate) fn variable() -> Option<(&'static str, &'static str)> {
    Some((LIBRARY_PATH, FOLDER.get()?))
}
