//! Accesses the standard error of an ancestor of this process.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};

use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use crate::os::procfs::ProcDir;

/// Opens the standard error of the parent process. Returns `None` if it is the same file as the
/// standard error of this process.
pub fn open_parent_stderr() -> Option<File> {
    let parent = std::os::unix::process::parent_id();
    let identity = |process: ProcDir| {
        fs::metadata(process.descriptor_path(2))
            .ok()
            .map(|file| (file.dev(), file.ino()))
    };
    (identity(ProcDir::Id(parent))? != identity(ProcDir::Own)?)
        .then(|| open_stderr(parent, OFlags::NONBLOCK))?
}

/// Opens the standard error of the process `pid`, for a child that expects its writes to block.
pub fn open_stderr_of(pid: u32) -> Option<File> {
    open_stderr(pid, OFlags::empty())
}

fn open_stderr(pid: u32, flags: OFlags) -> Option<File> {
    let (path, pid) = (
        ProcDir::Id(pid).descriptor_path(2),
        Pid::from_raw(pid.try_into().ok()?)?,
    );
    // Reopen the file if possible, and otherwise duplicate its descriptor. A socket cannot be
    // reopened. A regular file must not be reopened: it would get a separate offset, and its owner
    // would overwrite what this process writes.
    let reopen = || {
        let file = OpenOptions::new()
            .append(true)
            .custom_flags(libc::O_NOCTTY | libc::O_NONBLOCK)
            .open(&path)
            .ok()?;
        fcntl_setfl(&file, OFlags::APPEND | flags)
            .ok()
            .map(|()| file)
    };
    let duplicate = || {
        pidfd_getfd(
            pidfd_open(pid, PidfdFlags::empty()).ok()?,
            2,
            PidfdGetfdFlags::empty(),
        )
        .ok()
    };
    (!fs::metadata(&path).ok()?.is_file())
        .then(reopen)
        .flatten()
        .or_else(|| duplicate().map(File::from))
}
