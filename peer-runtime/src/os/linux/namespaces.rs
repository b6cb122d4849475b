//! Moves a new process into the namespaces of a network.

use std::ffi::{CString, c_int};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::ffi::OsStringExt;

/// The namespaces that a new process joins.
pub(super) struct Joining {
    namespaces: Vec<File>,
    /// The path of its directory. The descriptor belongs to another mount namespace, so `getcwd` would fail.
    directory: CString,
}

impl Joining {
    /// Returns `None` if there is nothing to join.
    pub(super) fn open(paths: &[String], directory: BorrowedFd<'_>) -> io::Result<Option<Self>> {
        if paths.is_empty() {
            return Ok(None);
        }
        let namespaces = paths.iter().map(File::open).collect::<io::Result<_>>()?;
        let directory = fs::read_link(format!("/proc/self/fd/{}", directory.as_raw_fd()))?;
        Ok(Some(Self { namespaces, directory: CString::new(directory.into_os_string().into_vec())? }))
    }

    /// Runs in the child, and does not allocate. Returns whether it has entered its directory.
    pub(super) fn join(&self) -> Result<bool, c_int> {
        // SAFETY: system calls with open descriptors and a terminated string.
        unsafe {
            for namespace in &self.namespaces {
                if libc::setns(namespace.as_raw_fd(), 0) != 0 {
                    return Err(*libc::__errno_location());
                }
            }
            Ok(libc::chdir(self.directory.as_ptr()) == 0)
        }
    }
}
