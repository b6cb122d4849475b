//! Accesses the standard error of the parent process.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};

use rustix::process::{PidfdFlags, PidfdGetfdFlags, getppid, pidfd_getfd, pidfd_open};

use crate::os::procfs::Proc;

/// Opens the standard error of the parent process. Returns `None` if it is the same file as the standard error of this
/// process.
pub fn stderr_of_parent() -> Option<File> {
    let parent = getppid()?;
    let path = Proc::Id(parent.as_raw_nonzero().get().unsigned_abs()).descriptor(2);
    let (theirs, ours) = (fs::metadata(&path).ok()?, fs::metadata(Proc::Own.descriptor(2)).ok()?);
    if (theirs.dev(), theirs.ino()) == (ours.dev(), ours.ino()) {
        return None;
    }
    // Reopen the parent's standard error if possible, and otherwise duplicate its descriptor. A socket cannot be
    // reopened. A regular file must not be reopened: it would get a separate offset, and the parent would overwrite
    // what this process writes.
    let reopen = || OpenOptions::new().append(true).custom_flags(libc::O_NOCTTY | libc::O_NONBLOCK).open(&path).ok();
    let duplicate = || pidfd_getfd(pidfd_open(parent, PidfdFlags::empty()).ok()?, 2, PidfdGetfdFlags::empty()).ok();
    (!theirs.is_file()).then(reopen).flatten().or_else(|| duplicate().map(File::from))
}
