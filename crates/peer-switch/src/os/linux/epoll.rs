//! Transfers the epoll registrations of a socket to its replacement.
//!
//! The kernel identifies a registration by the socket and by the descriptor number that was passed
//! to `epoll_ctl`. So the new socket must be registered under the old number, or its owner could
//! not change the registration later. For the descriptor 7:
//!
//! ```text
//! epoll_ctl(epoll, EPOLL_CTL_DEL, 7)           removes the old socket
//! dup2(new socket, 7)
//! epoll_ctl(epoll, EPOLL_CTL_ADD, 7, event)    adds the new socket, with the old events and data
//! ```

use std::ffi::c_int;
use std::io::{self, BufRead, BufReader};
use std::os::fd::{AsRawFd, RawFd};
use std::thread;

use peer_base::os::copy_descriptor;
use peer_base::os::open_files;
use peer_base::os::procfs::ProcDir;
use rustix::io::{dup2, fcntl_dupfd_cloexec};
use socket2::Socket;

use super::status::check_status;

#[derive(Clone, Copy)]
pub(super) struct Registration {
    /// The descriptor of the epoll instance.
    epoll: RawFd,
    event: libc::epoll_event,
}

impl Registration {
    /// Finds the registration of the socket `fd`, whose inode number is `inode`, in an epoll
    /// instance of a thread.
    ///
    /// The `fdinfo` file of an epoll instance has one line for each registration:
    ///
    /// ```text
    /// tfd:        7 events: 8000201d data:     55d0c3a1b280  pos:0 ino:3a2f1 sdev:8
    /// ```
    pub(super) fn find(epoll: RawFd, tid: u32, fd: RawFd, inode: u64) -> Option<Self> {
        let line_prefix = format!("tfd: {fd:8} ");
        let inode_field = format!("ino:{inode:x}");
        let fdinfo = ProcDir::Id(tid).open(&format!("fdinfo/{epoll}")).ok()?;

        let event = BufReader::new(fdinfo)
            .lines()
            .map_while(Result::ok)
            .find_map(|line| parse_event(line.strip_prefix(&line_prefix)?, &inode_field))?;
        Some(Self { epoll, event })
    }

    fn epoll_ctl(mut self, operation: c_int, fd: RawFd) -> io::Result<()> {
        // SAFETY: the kernel validates both descriptors, and only reads the event.
        let status = unsafe { libc::epoll_ctl(self.epoll, operation, fd, &raw mut self.event) };
        check_status(status)
    }
}

/// Parses the fields of a registration that follow its descriptor number. Returns `None` if the
/// registration is that of another file, which once had the same number.
fn parse_event(fields: &str, inode_field: &str) -> Option<libc::epoll_event> {
    let fields: Vec<&str> = fields.split_whitespace().collect();
    let ["events:", events, "data:", data, _position, inode, ..] = fields[..] else {
        return None;
    };
    if inode != inode_field {
        return None;
    }

    Some(libc::epoll_event {
        events: u32::from_str_radix(events, 16).ok()?,
        u64: u64::from_str_radix(data, 16).ok()?,
    })
}

/// Keeps the registrations of this thread's descriptor `fd`, while `replace` makes it refer to
/// another socket.
pub(super) fn transfer(
    fd: RawFd,
    registrations: &[Registration],
    replace: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let mut removed = Vec::new();
    for registration in registrations {
        // Several descriptors may refer to one epoll instance. Then only the first removal
        // succeeds.
        let removal = registration.epoll_ctl(libc::EPOLL_CTL_DEL, fd);
        if removal.is_ok() {
            removed.push(registration);
        }
    }

    // If the replacement fails, the old socket gets its registrations back.
    let replacement = replace();
    for registration in removed {
        registration.epoll_ctl(libc::EPOLL_CTL_ADD, fd)?;
    }
    replacement
}

/// Transfers the registrations that the process `pid` has for its descriptor `fd` from `old` to
/// `new`.
///
/// The number `fd` may be in use in this process, so this runs on a thread with a descriptor table
/// of its own. The calling thread must have blocked all signals. The new thread inherits that mask,
/// and a signal handler would not find its descriptors in the new table.
pub(super) fn transfer_in_process(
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

    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name("peer-epoll".into())
            .spawn_scoped(scope, || {
                transfer_with_empty_table(pid, fd, registrations, old, new)
            })?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Does the work of [`transfer_in_process`]. It must be all that its thread does, because it leaves
/// the thread without the descriptors of this process.
fn transfer_with_empty_table(
    pid: u32,
    fd: RawFd,
    registrations: &[Registration],
    old: &Socket,
    new: &Socket,
) -> io::Result<()> {
    // SAFETY: this gives the thread an empty table, and closes nothing for other threads. From here
    // on, the thread uses only descriptors that it opens.
    let status = unsafe {
        libc::syscall(
            libc::SYS_close_range,
            0,
            u32::MAX,
            libc::CLOSE_RANGE_UNSHARE,
        )
    };
    check_status(status)?;

    // The old socket comes first, while the number `fd` is certain to be free.
    let mut socket_at_fd = copy_descriptor(std::process::id(), old.as_raw_fd())?;
    if socket_at_fd.as_raw_fd() != fd {
        socket_at_fd = fcntl_dupfd_cloexec(socket_at_fd, fd)?;
    }
    let new_socket = copy_descriptor(std::process::id(), new.as_raw_fd())?;

    // A copy of an epoll descriptor refers to the same instance as that of the other process.
    let epoll_copies = registrations
        .iter()
        .map(|registration| copy_descriptor(pid, registration.epoll))
        .collect::<io::Result<Vec<_>>>()?;
    let local_registrations: Vec<Registration> = registrations
        .iter()
        .zip(&epoll_copies)
        .map(|(registration, epoll)| Registration {
            epoll: epoll.as_raw_fd(),
            event: registration.event,
        })
        .collect();

    transfer(fd, &local_registrations, || {
        Ok(dup2(new_socket, &mut socket_at_fd)?)
    })
}
