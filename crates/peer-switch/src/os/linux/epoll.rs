//! Transfers the epoll registrations of a socket to its replacement.
//!
//! The kernel identifies a registration by the socket and by the descriptor number that was passed
//! to `epoll_ctl`. So the new socket must be registered under the old number, or its owner could
//! not change the registration later.

use std::ffi::c_int;
use std::io::{self, BufRead, BufReader};
use std::os::fd::{AsRawFd, RawFd};
use std::thread;

use peer_base::os::open_files;
use peer_base::os::procfs::ProcDir;
use rustix::io::{dup2, fcntl_dupfd_cloexec};
use socket2::Socket;

use super::passing::copy_descriptor;

#[derive(Clone, Copy)]
pub(super) struct Registration {
    /// The descriptor of the epoll instance.
    epoll: RawFd,
    event: libc::epoll_event,
}

impl Registration {
    /// Finds the registration of the socket `fd`, whose inode number is `inode`, in an epoll
    /// instance of a thread.
    pub(super) fn find(epoll: RawFd, tid: u32, fd: RawFd, inode: u64) -> Option<Self> {
        let (start, inode) = (format!("tfd: {fd:8} "), format!("ino:{inode:x}"));
        let lines = BufReader::new(ProcDir::Id(tid).open(&format!("fdinfo/{epoll}")).ok()?).lines();
        lines.map_while(Result::ok).find_map(|line| {
            match line
                .strip_prefix(&start)?
                .split_whitespace()
                .collect::<Vec<_>>()[..]
            {
                ["events:", events, "data:", data, _, file, ..] if file == inode => {
                    let (events, data) = (
                        u32::from_str_radix(events, 16).ok()?,
                        u64::from_str_radix(data, 16).ok()?,
                    );
                    Some(Self {
                        epoll,
                        event: libc::epoll_event { events, u64: data },
                    })
                }
                _ => None,
            }
        })
    }

    fn control(mut self, operation: c_int, fd: RawFd) -> io::Result<()> {
        // SAFETY: the kernel validates both descriptors, and only reads the event.
        match unsafe { libc::epoll_ctl(self.epoll, operation, fd, &raw mut self.event) } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

/// Keeps the registrations of this thread's descriptor `fd`, while `replace` makes it refer to
/// another socket.
pub(super) fn transfer(
    fd: RawFd,
    registrations: &[Registration],
    replace: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    // Several descriptors may refer to one epoll instance. Then only the first removal succeeds.
    let removed: Vec<_> = registrations
        .iter()
        .filter(|it| it.control(libc::EPOLL_CTL_DEL, fd).is_ok())
        .collect();
    let replaced = replace();
    removed
        .into_iter()
        .try_for_each(|it| it.control(libc::EPOLL_CTL_ADD, fd))
        .and(replaced)
}

/// Transfers the registrations that the process `pid` has for its descriptor `fd` from `old` to
/// `new`.
///
/// The number `fd` may be in use in this process, so this runs on a thread with a descriptor table
/// of its own. The calling thread must have blocked all signals, because a handler would not find
/// its descriptors in that table.
pub(super) fn transfer_in(
    pid: u32,
    fd: RawFd,
    registrations: &[Registration],
    old: &Socket,
    new: &Socket,
) -> io::Result<()> {
    if registrations.is_empty() {
        return Ok(());
    }
    // The other process may have raised its own limit of open files.
    open_files::raise_to(fd as u64 + 1);
    let with_own_table = || {
        // SAFETY: this gives the thread an empty table, and closes nothing for other threads. From
        // here on, the thread uses only descriptors that it opens.
        if unsafe {
            libc::syscall(
                libc::SYS_close_range,
                0,
                u32::MAX,
                libc::CLOSE_RANGE_UNSHARE,
            )
        } != 0
        {
            return Err(io::Error::last_os_error());
        }
        let mut socket = copy_descriptor(std::process::id(), old.as_raw_fd())?;
        if socket.as_raw_fd() != fd {
            socket = fcntl_dupfd_cloexec(socket, fd)?;
        }
        let new = copy_descriptor(std::process::id(), new.as_raw_fd())?;
        let epolls = registrations
            .iter()
            .map(|it| copy_descriptor(pid, it.epoll))
            .collect::<io::Result<Vec<_>>>()?;
        let copies = registrations
            .iter()
            .zip(&epolls)
            .map(|(it, epoll)| Registration {
                epoll: epoll.as_raw_fd(),
                ..*it
            });
        transfer(fd, &copies.collect::<Vec<_>>(), || {
            Ok(dup2(new, &mut socket)?)
        })
    };
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name("peer-epoll".into())
            .spawn_scoped(scope, with_own_table)?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
