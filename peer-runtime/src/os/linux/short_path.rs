//! A short path to a file, for the address of a Unix socket.
//!
//! Such an address has room for only 107 bytes. `/proc/self/fd/N` always fits, and leads to the
//! file while the descriptor is open.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use crate::os::procfs::ProcDir;

/// A short path to a file. The path is valid until this value is dropped.
pub(crate) struct ShortPath(OwnedFd);

impl ShortPath {
    pub(crate) fn new(file: &Path) -> io::Result<Self> {
        let descriptor = rustix::fs::open(file, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
        Ok(Self(descriptor))
    }

    pub(crate) fn path(&self) -> PathBuf {
        ProcDir::Own.descriptor_path(self.0.as_raw_fd())
    }
}
