//! The files that the report and the bundle of a failed attempt list.

use std::path::PathBuf;

use peer_base::diag::location::Location;
use serde::{Deserialize, Serialize};

/// A file of a node.
#[derive(Clone, Debug, Serialize)]
pub struct FileEntry {
    pub source: PathBuf,
    /// The size of the original file.
    pub bytes: u64,
    /// The path of the copy, relative to the bundle. `None` if the file was not copied.
    pub path: Option<String>,
    /// Why the file, or a part of it, is left out.
    pub note: Option<String>,
}

/// A log file that has changed during the attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFile {
    /// The path as a report shows it.
    pub path: String,
    /// Whether it is the log of a shared server, and so may be about other tests.
    pub is_shared: bool,
    /// The last warnings and errors near the end of the file.
    pub last_messages: Vec<String>,
}

/// The source code around a location.
#[derive(Clone, Debug, Serialize)]
pub struct SourceExcerpt {
    pub location: Location,
    pub first_line: usize,
    pub text: String,
}
