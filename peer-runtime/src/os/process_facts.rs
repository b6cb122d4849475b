//! The types that both back ends use to describe another process.

use std::path::PathBuf;

/// A file that a process has open for writing.
#[derive(Debug)]
pub struct WritableFile {
    /// The number of the descriptor in that process.
    pub fd: u32,
    /// The file's path.
    pub path: PathBuf,
    /// A `/proc` path that still works after the file is deleted.
    pub proc_path: PathBuf,
}

/// What it means if the main thread of a process is in a ptrace stop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PtraceStopMeaning {
    /// This library traces the process, and has not yet handled the stop.
    PossibleCrash,
    Nothing,
}
