//! Examines the descriptors of any process.
//!
//! `/proc` is slow, so the methods whose names begin with `may` rule out most descriptors with
//! `kcmp`. They return true where that system call is not available.

use std::ffi::c_long;
use std::io;
use std::os::fd::RawFd;

use peer_base::os::procfs::ProcDir;
use rustix::io::Errno;

const KCMP_FILE: c_long = 0;
const KCMP_EPOLL_TFD: c_long = 7;

/// The descriptor table of a thread.
#[derive(Clone, Copy)]
pub(super) struct Table {
    pub(super) tid: u32,
    pub(super) pid: u32,
    /// Whether the thread belongs to this process.
    pub(super) is_own: bool,
    /// All descriptors are below this number. The kernel doubles it when the table is full.
    pub(super) size: RawFd,
}

impl Table {
    pub(super) fn of(tid: u32) -> io::Result<Self> {
        let status = ProcDir::Id(tid).status()?;
        let (pid, size) = status
            .number("Tgid")
            .zip(status.number("FDSize"))
            .ok_or(Errno::SRCH)?;
        Ok(Self {
            tid,
            pid: pid as u32,
            is_own: pid == std::process::id().into(),
            size: size as RawFd,
        })
    }

    /// Whether `fd` refers to the socket with this inode number.
    pub(super) fn is_socket(&self, fd: RawFd, inode: u64) -> bool {
        if self.is_own {
            // SAFETY: all zeroes is a valid `stat64`, and `fstat64` accepts a number that is not
            // open.
            return unsafe {
                let mut stat: libc::stat64 = std::mem::zeroed();
                libc::fstat64(fd, &raw mut stat) == 0
                    && (stat.st_mode & libc::S_IFMT, stat.st_ino) == (libc::S_IFSOCK, inode)
            };
        }
        ProcDir::Id(self.tid).socket_inode(fd) == Some(inode)
    }

    pub(super) fn is_closed_on_exec(&self, fd: RawFd) -> io::Result<bool> {
        let flags = ProcDir::Id(self.tid)
            .descriptor_info(fd)?
            .number_with_radix(8, "flags")
            .ok_or(Errno::SRCH)?;
        Ok(flags & libc::O_CLOEXEC as u64 != 0)
    }

    pub(super) fn may_be_same(&self, fd: RawFd, other: RawFd) -> bool {
        !matches!(
            self.compare(KCMP_FILE, fd, other as usize),
            Ok(1..) | Err(Errno::BADF)
        )
    }

    /// `open` is any open descriptor.
    pub(super) fn may_be_epoll(&self, epoll: RawFd, open: RawFd) -> bool {
        !matches!(
            self.compare_with_watched(epoll, open),
            Err(Errno::BADF | Errno::INVAL)
        )
    }

    pub(super) fn may_watch(&self, epoll: RawFd, fd: RawFd) -> bool {
        !matches!(
            self.compare_with_watched(epoll, fd),
            Err(Errno::BADF | Errno::INVAL | Errno::NOENT)
        )
    }

    fn compare_with_watched(&self, epoll: RawFd, fd: RawFd) -> Result<c_long, Errno> {
        // A `kcmp_epoll_slot` that selects the first registration with the number `fd`.
        let slot = [epoll, fd, 0];
        self.compare(KCMP_EPOLL_TFD, fd, slot.as_ptr() as usize)
    }

    /// Calls `kcmp`, which a kernel may lack and a sandbox may forbid.
    fn compare(&self, kind: c_long, fd: RawFd, other: usize) -> Result<c_long, Errno> {
        // SAFETY: `kcmp` changes nothing, and validates its pointer. `errno` belongs to this
        // thread.
        unsafe {
            match libc::syscall(libc::SYS_kcmp, self.tid, self.tid, kind, fd as usize, other) {
                ..0 => Err(Errno::from_raw_os_error(*libc::__errno_location())),
                order => Ok(order),
            }
        }
    }
}
