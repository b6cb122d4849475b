//! In a container, and on a host that lacks its libraries, this executable runs from a *portable copy*: a folder that also
//! has its loader and its libraries.
//!
//! The loader finds the libraries by a variable. Programs of the host must not see it, so each process of this executable
//! hides it at its start, and gives it only to the next one.

use std::ffi::OsString;
use std::sync::OnceLock;

use crate::os::{self, Start};

/// The end of the path of a portable copy. In a container, it is the whole path.
pub(crate) const PORTABLE: &str = "/peer-portable";
/// The name of the copy of this executable.
pub(crate) const EXECUTABLE: &str = "node";
/// The name of the loader in a portable copy.
pub(crate) const LOADER: &str = "ld.so";
/// The variable that begins with the path of the portable copy.
pub(crate) const LIBRARY_PATH: &str = "LD_LIBRARY_PATH";

static FOLDER: OnceLock<String> = OnceLock::new();

/// The value of the variable that has `folder` before the `previous` value.
pub(crate) fn library_path(folder: &str, previous: Option<OsString>) -> OsString {
    let mut path = OsString::from(folder);
    if let Some(previous) = previous.filter(|previous| !previous.is_empty()) {
        path.extend([":".into(), previous]);
    }
    path
}

/// Restores the previous value of the variable for this process and its children.
pub(crate) fn hide_variable(start: &Start) {
    let Ok(path) = std::env::var(LIBRARY_PATH) else { return };
    let (folder, previous) = path.split_once(':').unwrap_or((&path, ""));
    if folder.ends_with(PORTABLE) {
        match previous {
            "" => os::remove_variable(start, LIBRARY_PATH),
            previous => os::set_variable(start, LIBRARY_PATH.as_ref(), previous.as_ref()),
        }
        let _ = FOLDER.set(folder.to_owned()); // Runs once, before main.
    }
}

/// The variable, if a process of this executable needs it to start.
pub(crate) fn variable() -> Option<(&'static str, &'static str)> {
    Some((LIBRARY_PATH, FOLDER.get()?))
}
