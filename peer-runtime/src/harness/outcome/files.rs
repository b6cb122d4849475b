//! The files that the bundle of a failed attempt lists.

use std::path::PathBuf;

use peer_base::diag::location::Location;
use serde::Serialize;

/// A file of a node.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct FileEntry {
    pub(crate) source: PathBuf,
    /// The size of the original file.
    pub(crate) bytes: u64,
    /// The path of the copy, relative to the bundle. `None` if the file was not copied.
    pub(crate) path: Option<String>,
    /// Why the file, or a part of it, is left out.
    pub(crate) note: Option<String>,
}

/// The core file of a node that a signal killed.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Core {
    pub(crate) node: String,
    pub(crate) path: Option<PathBuf>,
    pub(crate) program: PathBuf,
    /// The debugger command that opens the core file, or the reason why there is no core file.
    pub(crate) command: Result<String, String>,
}

/// The source code around a location.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Excerpt {
    pub(crate) location: Location,
    pub(crate) first_line: usize,
    pub(crate) text: String,
}
