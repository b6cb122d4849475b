//! Passes descriptors to the origin: from the switch of a test network, and from the test's child
//! processes.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;

use rustix::io::{Errno, retry_on_intr};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags,
};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

/// Copies the descriptor `fd` of a process that this process may trace.
pub(super) fn copy_descriptor(pid: u32, fd: RawFd) -> io::Result<OwnedFd> {
    if fd < 0 {
        return Err(Errno::BADF.into());
    }
    let process = pidfd_open(
        Pid::from_raw(pid as i32).ok_or(Errno::SRCH)?,
        PidfdFlags::empty(),
    )?;
    Ok(pidfd_getfd(process, fd, PidfdGetfdFlags::empty())?)
}

/// Sends the descriptor `socket` over a Unix socket, attached to a single data byte.
pub(crate) fn send_socket(over: &UnixStream, socket: &OwnedFd) -> io::Result<()> {
    let (mut space, sockets) = (
        [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))],
        [socket.as_fd()],
    );
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&sockets));
    retry_on_intr(|| {
        rustix::net::sendmsg(
            over,
            &[IoSlice::new(&[0])],
            &mut control,
            SendFlags::NOSIGNAL,
        )
    })?;
    Ok(())
}

/// Receives a socket descriptor. Returns `None` if this process has reached its limit of open
/// files.
pub(crate) fn receive_socket(over: &UnixStream) -> io::Result<Option<OwnedFd>> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let receive = || {
        rustix::net::recvmsg(
            over,
            &mut [IoSliceMut::new(&mut [0])],
            &mut control,
            RecvFlags::CMSG_CLOEXEC,
        )
    };
    if retry_on_intr(receive)?.bytes == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
        _ => None,
    }))
}
