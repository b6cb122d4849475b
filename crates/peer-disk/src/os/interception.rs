//! Hands a seccomp listener from a new process to the origin. A process can install a seccomp filter only on itself. So
//! the new process installs the filter, and sends the listener descriptor to a socket of its origin.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};

use peer_seccomp::{Filter, Listener};
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg, sockopt,
};

use super::calls;

/// The keeper's side of the handover. `request` is that of a `ListenerInbox`. The result runs in the new process, before
/// that executes its program, and does not allocate.
pub fn prepare_interception(request: &[u8]) -> io::Result<Box<dyn Fn() -> io::Result<()>>> {
    let [with_writes, inbox @ ..] = request else { return Err(io::ErrorKind::InvalidInput.into()) };
    let origin = UnixStream::connect_addr(&SocketAddr::from_abstract_name(inbox)?)?;
    let filter = calls::filter(*with_writes != 0);
    Ok(Box::new(move || hand_over(&filter, &origin)))
}

fn hand_over(filter: &Filter, origin: &UnixStream) -> io::Result<()> {
    let listener = filter.install()?;
    let descriptors = [listener.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    sendmsg(origin, &[IoSlice::new(&[0])], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// The origin's side of the handover: the socket on which the seccomp listener arrives.
#[derive(Debug)]
pub struct ListenerInbox {
    socket: UnixListener,
    /// What the keeper needs: whether the filter reports writes, and the name of the socket.
    pub request: Vec<u8>,
}

impl ListenerInbox {
    pub(crate) fn open(with_writes: bool) -> io::Result<Self> {
        let name = format!("peer-disk-{:x}", UnwrapErr(SysRng).random::<u128>()).into_bytes();
        let socket = UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
        socket.set_nonblocking(true)?;
        Ok(Self { socket, request: [&[with_writes.into()], &name[..]].concat() })
    }

    /// Receives the seccomp listener after the spawn. Several listeners may have arrived, because a spawn is retried if
    /// the keeper dies. The last listener is used.
    pub(crate) fn take(self) -> io::Result<Listener> {
        let listener = self.socket.incoming().map_while(Result::ok).filter_map(receive).last();
        listener.ok_or_else(|| {
            io::Error::other(
                "the peer's seccomp listener (a file descriptor) did not reach this process; raise `ulimit -n`",
            )
        })
    }
}

fn receive(stream: UnixStream) -> Option<Listener> {
    sockopt::socket_peercred(&stream).ok().filter(|sender| sender.uid == rustix::process::geteuid())?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let flags = RecvFlags::CMSG_CLOEXEC | RecvFlags::DONTWAIT;
    recvmsg(&stream, &mut [IoSliceMut::new(&mut [0])], &mut control, flags).ok()?;
    let RecvAncillaryMessage::ScmRights(mut descriptors) = control.drain().next()? else { return None };
    descriptors.next().map(Listener::from)
}
