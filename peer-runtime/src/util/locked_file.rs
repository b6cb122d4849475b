//! The guard of a file lock.

use std::fs::File;

use rustix::fs::{FlockOperation, flock};

/// A file that was locked with `flock`. Dropping it releases the lock.
#[derive(Debug)]
pub struct LockedFile {
    /// The file, whose lock must already be held.
    pub file: File,
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Closing the file would not release the lock while a forked child has a copy of the
        // descriptor. If this call fails, the lock ends with the last copy.
        let _ = flock(&self.file, FlockOperation::Unlock);
    }
}
