//! Where a core file is written, and how large it may become.

use std::path::Path;

/// The request to write a core file if a process crashes.
#[derive(Clone, Copy, Debug)]
pub struct CoreSettings {
    /// Returns a directory on the file system that takes the core file. The file gets no name
    /// there. This is called only after a crash.
    pub directory: fn() -> &'static Path,
    /// How many bytes the file may take on the disk.
    pub max_bytes: u64,
}
