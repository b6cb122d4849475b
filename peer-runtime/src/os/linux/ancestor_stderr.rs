//! Accesses the standard error of an ancestor of this process.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use peer_base::os::copy_descriptor;
use rustix::fs::{OFlags, fcntl_setfl};

use crate::os::procfs::ProcDir;

/// Opens the standard error of the parent process. Returns `None` if it is the same file as the
/// standard error of this process.
///
/// This reaches the user although a runner such as nextest captures the output of this process.
pub fn open_parent_stderr() -> Option<File> {
    let parent = std::os::unix::process::parent_id();
    let stderr_of = |process: ProcDir| fs::metadata(process.descriptor_path(libc::STDERR_FILENO));

    let parent_stderr = stderr_of(ProcDir::Id(parent)).ok()?;
    let own_stderr = stderr_of(ProcDir::Own).ok()?;
    if parent_stderr.dev() == own_stderr.dev() && parent_stderr.ino() == own_stderr.ino() {
        return None;
    }

    open_stderr(parent, OFlags::NONBLOCK)
}

/// Opens the standard error of the process `pid`, for a child that expects its writes to block.
pub fn open_stderr_of(pid: u32) -> Option<File> {
    open_stderr(pid, OFlags::empty())
}

/// Reopens the standard error of a process with `flags` if possible, and otherwise duplicates its
/// descriptor.
fn open_stderr(pid: u32, flags: OFlags) -> Option<File> {
    let path = ProcDir::Id(pid).descriptor_path(libc::STDERR_FILENO);

    // A regular file must not be reopened: it would get a separate offset, and its owner would
    // overwrite what this process writes.
    if fs::metadata(&path).ok()?.is_file() {
        return duplicate_stderr(pid);
    }

    // A socket cannot be reopened.
    reopen(&path, flags).or_else(|| duplicate_stderr(pid))
}

/// Opens `path` for appending. The open itself never blocks, as it would on a pipe without a
/// reader. Later writes block unless `flags` has `NONBLOCK`.
fn reopen(path: &Path, flags: OFlags) -> Option<File> {
    let file = OpenOptions::new()
        .append(true)
        .custom_flags(libc::O_NOCTTY | libc::O_NONBLOCK)
        .open(path)
        .ok()?;
    fcntl_setfl(&file, OFlags::APPEND | flags).ok()?;
    Some(file)
}

fn duplicate_stderr(pid: u32) -> Option<File> {
    let stderr = copy_descriptor(pid, libc::STDERR_FILENO).ok()?;
    Some(File::from(stderr))
}
