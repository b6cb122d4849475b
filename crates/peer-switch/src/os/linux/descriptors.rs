//! Examines the descriptors of any process.
//!
//! `/proc` is slow, so the methods whose names begin with `may` rule out most descriptors with
//! `kcmp`. They return true where that system call is not available.

use std::ffi::c_long;
use std::io;
use std::os::fd::RawFd;

use peer_base::os::procfs::ProcDir;
use rustix::io::Errno;

/// Makes `kcmp` compare the files of two descriptors.
const KCMP_FILE: c_long = 0;
/// Makes `kcmp` compare the file of a descriptor with one that an epoll instance watches.
const KCMP_EPOLL_TFD: c_long = 7;

/// The kernel's `kcmp_epoll_slot`, which selects one registration of an epoll instance.
#[repr(C)]
struct EpollSlot {
    epoll: RawFd,
    /// The descriptor number under which the file was registered.
    watched: RawFd,
    /// Chooses among the registrations that have this number.
    index: u32,
}

/// The descriptor table of a thread.
#[derive(Clone, Copy)]
pub(super) struct DescriptorTable {
    pub(super) tid: u32,
    pub(super) pid: u32,
    /// Whether the thread belongs to this process.
    pub(super) is_own: bool,
    /// All descriptors are below this number. The kernel doubles it when the table is full.
    pub(super) size: RawFd,
}

impl DescriptorTable {
    pub(super) fn of_thread(tid: u32) -> io::Result<Self> {
        let status = ProcDir::Id(tid).status()?;
        let pid = status.number("Tgid").ok_or(Errno::SRCH)?;
        let size = status.number("FDSize").ok_or(Errno::SRCH)?;
        Ok(Self {
            tid,
            pid: pid as u32,
            is_own: pid == std::process::id().into(),
            size: size as RawFd,
        })
    }

    /// Whether `fd` refers to the socket with this inode number.
    pub(super) fn is_socket(&self, fd: RawFd, inode: u64) -> bool {
        let socket_inode = if self.is_own {
            own_socket_inode(fd)
        } else {
            ProcDir::Id(self.tid).socket_inode(fd)
        };
        socket_inode == Some(inode)
    }

    pub(super) fn is_closed_on_exec(&self, fd: RawFd) -> io::Result<bool> {
        let flags = ProcDir::Id(self.tid)
            .descriptor_info(fd)?
            .number_with_radix(8, "flags")
            .ok_or(Errno::SRCH)?;
        Ok(flags & libc::O_CLOEXEC as u64 != 0)
    }

    /// Whether two descriptors may refer to the same file.
    pub(super) fn may_be_same(&self, fd: RawFd, other: RawFd) -> bool {
        match self.kcmp(KCMP_FILE, fd, other as usize) {
            Ok(order) => order == 0,
            Err(errno) => errno != Errno::BADF,
        }
    }

    /// Whether `candidate` may be an epoll instance. `open_fd` is any open descriptor.
    pub(super) fn may_be_epoll(&self, candidate: RawFd, open_fd: RawFd) -> bool {
        // `EBADF` means that the candidate is not open, and `EINVAL` that it is another kind of
        // file.
        !matches!(
            self.compare_with_watched(candidate, open_fd),
            Err(Errno::BADF | Errno::INVAL)
        )
    }

    /// Whether `epoll` may be an epoll instance that has a registration with the number `fd`.
    pub(super) fn may_watch(&self, epoll: RawFd, fd: RawFd) -> bool {
        !matches!(
            self.compare_with_watched(epoll, fd),
            Err(Errno::BADF | Errno::INVAL | Errno::NOENT)
        )
    }

    /// Compares `fd` with the first registration of `epoll` that has the number `fd`. Fails with
    /// `ENOENT` if there is no such registration.
    fn compare_with_watched(&self, epoll: RawFd, fd: RawFd) -> Result<c_long, Errno> {
        let slot = EpollSlot {
            epoll,
            watched: fd,
            index: 0,
        };
        self.kcmp(KCMP_EPOLL_TFD, fd, &raw const slot as usize)
    }

    /// Calls `kcmp`, which a kernel may lack and a sandbox may forbid. It returns 0 for the same
    /// file.
    fn kcmp(&self, kind: c_long, fd: RawFd, other: usize) -> Result<c_long, Errno> {
        // SAFETY: `kcmp` changes nothing, and validates its pointer.
        let order =
            unsafe { libc::syscall(libc::SYS_kcmp, self.tid, self.tid, kind, fd as usize, other) };
        if order < 0 {
            // SAFETY: `errno` belongs to this thread.
            let errno = unsafe { *libc::__errno_location() };
            return Err(Errno::from_raw_os_error(errno));
        }
        Ok(order)
    }
}

/// Returns the inode number of a descriptor of this process, if it is an open socket.
fn own_socket_inode(fd: RawFd) -> Option<u64> {
    // SAFETY: all zeroes is a valid `stat64`.
    let mut stat: libc::stat64 = unsafe { std::mem::zeroed() };
    // SAFETY: `fstat64` writes only into `stat`, and accepts a number that is not open.
    let status = unsafe { libc::fstat64(fd, &raw mut stat) };

    let is_socket = status == 0 && stat.st_mode & libc::S_IFMT == libc::S_IFSOCK;
    is_socket.then_some(stat.st_ino)
}
