//! Moves a new process into the namespaces of a network.

use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::ffi::OsStringExt;

use crate::os::procfs::ProcDir;

/// The namespaces that a new process joins.
pub(super) struct NamespacesToJoin {
    namespaces: Vec<File>,
    /// The path of the new process's working directory. The directory descriptor cannot be used: it
    /// belongs to another mount namespace, so `getcwd` would fail.
    directory: CString,
}

impl NamespacesToJoin {
    /// Returns `None` if there is nothing to join.
    pub(super) fn open(paths: &[String], directory: BorrowedFd<'_>) -> io::Result<Option<Self>> {
        if paths.is_empty() {
            return Ok(None);
        }

        let namespaces = paths.iter().map(File::open).collect::<io::Result<_>>()?;
        let directory = fs::read_link(ProcDir::Own.descriptor_path(directory.as_raw_fd()))?;
        Ok(Some(Self {
            namespaces,
            directory: CString::new(directory.into_os_string().into_vec())?,
        }))
    }

    /// Joins the namespaces. Runs in the child, and does not allocate.
    pub(super) fn join(&self) -> io::Result<()> {
        for namespace in &self.namespaces {
            // `None` accepts a namespace of any type.
            rustix::thread::move_into_link_name_space(namespace.as_fd(), None)?;
        }
        Ok(())
    }

    /// Changes to the working directory, after [`join`](Self::join). It does not allocate either.
    pub(super) fn enter_directory(&self) -> rustix::io::Result<()> {
        rustix::process::chdir(self.directory.as_c_str())
    }
}
