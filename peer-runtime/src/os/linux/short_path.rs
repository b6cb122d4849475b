//! A short path to a file, for the address of a Unix socket.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use crate::os::procfs::Proc;

/// A short path to a file. The path is valid until this value is dropped.
pub(crate) struct ShortPath(OwnedFd);

impl ShortPath {
    pub(crate) fn to(file: &Path) -> io::Result<Self> {
        Ok(Self(rustix::fs::open(
            file,
            OFlags::PATH | OFlags::CLOEXEC,
            Mode::empty(),
        )?))
    }

    pub(crate) fn path(&self) -> PathBuf {
        Proc::Own.descriptor(self.0.as_raw_fd())
    }
}
