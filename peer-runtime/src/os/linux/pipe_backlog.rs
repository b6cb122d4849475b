//! Tells whether another process has read what this process wrote into a pipe.

use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use peer_base::os::byte_stream::ByteStream;
use peer_base::os::procfs::ProcDir;
use rustix::fs::{Mode, OFlags};

/// A further read end of a pipe, which never reads. It keeps the content of the pipe after all
/// other ends are closed. A further write end would hide the end of the file from the real reader.
pub(crate) struct PipeBacklog(OwnedFd);

impl PipeBacklog {
    /// Returns `None` if `write_end` is no pipe, or if this process is out of descriptors.
    pub(crate) fn watch(write_end: &ByteStream) -> Option<Self> {
        let path = ProcDir::Own.descriptor_path(write_end.as_fd().as_raw_fd());
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        rustix::fs::open(path, flags, Mode::empty()).ok().map(Self)
    }

    pub(crate) fn has_unread_bytes(&self) -> bool {
        rustix::io::ioctl_fionread(&self.0).is_ok_and(|count| count > 0)
    }
}
