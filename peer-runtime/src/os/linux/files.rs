//! Lists the descriptors of other processes, and defines flags for descriptors that are passed between processes.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use rustix::fs::OFlags;
use rustix::net::RecvFlags;

/// The flags for opening a directory only to change into it. They require no read permission.
pub(crate) const OPEN_TO_ENTER: OFlags = OFlags::PATH;
/// Children do not inherit descriptors that are received with this flag.
pub(crate) const RECEIVE_PRIVATELY: RecvFlags = RecvFlags::CMSG_CLOEXEC;

/// Lists the descriptors that a process has open for writing. Each entry has the descriptor number, the file's path,
/// and a `/proc` path that still works after the file is deleted.
pub(crate) fn written_files(pid: u32) -> Vec<(u32, PathBuf, PathBuf)> {
    let open = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    // The permission bits of a link in `/proc/PID/fd` show the mode in which the file was opened.
    let open = open.filter(|fd| fd.metadata().is_ok_and(|link| link.mode() & libc::S_IWUSR != 0));
    open.filter_map(|fd| Some((fd.file_name().to_str()?.parse().ok()?, fs::read_link(fd.path()).ok()?, fd.path())))
        .collect()
}
