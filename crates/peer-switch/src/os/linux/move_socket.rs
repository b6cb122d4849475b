//! Replaces an unconnected socket with a socket from another network namespace.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use rustix::event::epoll;
use socket2::Socket;

use super::descriptors::DescriptorTable;
use super::epoll::{Registration, transfer};
use super::references::ReferenceSearch;
use super::socket_options::copy_options;
use super::status::check_status;

/// Gives `new` the blocking mode, the options and the local port of `old`.
pub(super) fn copy_settings(old: &Socket, new: &Socket) -> io::Result<()> {
    new.set_nonblocking(old.nonblocking()?)?;
    copy_options(old, new)?;

    match old.local_addr()?.as_socket() {
        Some(local) if local.port() != 0 => bind_preferring_port(new, local),
        _ => Ok(()),
    }
}

/// Binds to `local`, or to any free port if its port is taken. The kernel may have assigned the
/// same port to a socket that was moved into this namespace earlier.
fn bind_preferring_port(socket: &Socket, local: SocketAddr) -> io::Result<()> {
    let any_port = SocketAddr::new(local.ip(), 0);
    socket
        .bind(&local.into())
        .or_else(|_| socket.bind(&any_port.into()))
}

/// Makes all descriptors and epoll registrations that this process has for `old` refer to `new`.
pub(super) fn replace_own_socket(old: &Socket, new: &Socket) -> io::Result<()> {
    let tid = rustix::thread::gettid().as_raw_pid().unsigned_abs();
    let table = DescriptorTable::of_thread(tid)?;
    let search = ReferenceSearch::in_own_process(table);
    let fd = old.as_raw_fd();
    let inode = rustix::fs::fstat(old)?.st_ino;
    let registrations = search.find_registrations(fd, inode);

    // The kernel removes the registration in this probe when the last descriptor of the old socket
    // closes. That saves the search for duplicates in the usual case, in which there are none.
    let probe = create_epoll_with(old)?;
    transfer(fd, &registrations, || overwrite_descriptor(fd, new))?;
    let has_duplicates = Registration::find(probe.as_raw_fd(), tid, fd, inode).is_some();
    if !has_duplicates {
        return Ok(());
    }

    for duplicate in search.find_duplicates(fd, inode) {
        let registrations = search.find_registrations(duplicate, inode);
        transfer(duplicate, &registrations, || {
            // Another thread may have closed the duplicate since the search, and reused its number.
            if !table.is_socket(duplicate, inode) {
                return Ok(());
            }
            overwrite_descriptor(duplicate, new)
        })?;
    }
    Ok(())
}

/// Creates an epoll instance in which `socket` is registered, without any events.
fn create_epoll_with(socket: &Socket) -> io::Result<OwnedFd> {
    let instance = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    let data = epoll::EventData::new_u64(0);
    epoll::add(&instance, socket, data, epoll::EventFlags::empty())?;
    Ok(instance)
}

/// Makes `fd` refer to `new`, and keeps its close-on-exec flag.
fn overwrite_descriptor(fd: RawFd, new: &Socket) -> io::Result<()> {
    // SAFETY: this only reads the flags of the descriptor.
    let descriptor_flags = unsafe { libc::fcntl(fd, libc::F_GETFD) };
    let is_closed_on_exec = descriptor_flags & libc::FD_CLOEXEC != 0;
    let flags = if is_closed_on_exec {
        libc::O_CLOEXEC
    } else {
        0
    };

    // SAFETY: `fd` stays open, and stays a socket of the same kind, so its owner can go on using
    // it.
    let status = unsafe { libc::dup3(new.as_raw_fd(), fd, flags) };
    check_status(status)
}
