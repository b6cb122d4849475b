//! Support for running this executable from a *portable copy*: a folder that contains the
//! executable, its dynamic loader and its shared libraries. A portable copy is used in containers,
//! and on hosts that lack these libraries.
//!
//! The loader finds the libraries through `LD_LIBRARY_PATH`. The host's own programs must not
//! inherit this setting. So each process that runs this executable removes the setting at startup.
//! It passes the setting on only when it starts this executable again.

use std::ffi::OsString;
use std::sync::OnceLock;

use crate::os::{self, BeforeMain};

/// The suffix of a portable copy's path. In a container, this is the whole path.
pub const PORTABLE_SUFFIX: &str = "/peer-portable";
/// The file name of this executable in a portable copy.
pub const EXECUTABLE: &str = "node";
/// The name of the loader in a portable copy.
pub const LOADER: &str = "ld.so";
/// The environment variable that lists library directories. The folder of the portable copy is its
/// first entry.
pub const LIBRARY_PATH: &str = "LD_LIBRARY_PATH";

/// The folder of the portable copy from which this process runs.
static FOLDER: OnceLock<String> = OnceLock::new();

/// Builds a value for `LD_LIBRARY_PATH` by prepending `folder` to the `previous` value.
pub fn library_path(folder: &str, previous: Option<OsString>) -> OsString {
    let mut path = OsString::from(folder);
    if let Some(previous) = previous
        && !previous.is_empty()
    {
        path.push(":");
        path.push(previous);
    }
    path
}

/// Removes the portable copy from `LD_LIBRARY_PATH`, which restores the previous value for this
/// process and its children.
pub fn restore_library_path(before_main: &BeforeMain) {
    let Ok(path) = std::env::var(LIBRARY_PATH) else {
        return;
    };
    let (folder, previous) = path.split_once(':').unwrap_or((&path, ""));
    if !folder.ends_with(PORTABLE_SUFFIX) {
        return;
    }

    if previous.is_empty() {
        os::remove_variable(before_main, LIBRARY_PATH);
    } else {
        os::set_variable(before_main, LIBRARY_PATH.as_ref(), previous.as_ref());
    }
    // `set` cannot fail, because this function runs only once.
    let _ = FOLDER.set(folder.to_owned());
}

/// Returns the name and value of the environment variable that must be set to start this executable
/// again. Returns `None` if this process does not run from a portable copy.
pub fn library_path_variable() -> Option<(&'static str, &'static str)> {
    Some((LIBRARY_PATH, FOLDER.get()?))
}
