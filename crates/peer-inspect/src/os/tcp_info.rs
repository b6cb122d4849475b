//! Reads the kernel's statistics for a TCP connection.

use std::net::SocketAddr;
use std::os::fd::{BorrowedFd, RawFd};
use std::time::Duration;

use peer_base::os::TcpInfo;

/// The traffic in one direction of a connection, counted since the connection was opened.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TcpFlow {
    pub(crate) bytes: u64,
    pub(crate) segments: u32,
    /// The time since the last data segment. Its resolution is one tick of the kernel's clock,
    /// which is 1 to 10 ms.
    pub(crate) age: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TcpCounters {
    /// The data that was sent, not counting retransmissions.
    pub(crate) sent: TcpFlow,
    pub(crate) received: TcpFlow,
    /// The time since the last acknowledgement arrived, with or without data.
    pub(crate) ack_age: Duration,
    /// Whether the socket is in the kernel's "ping-pong" mode. A socket enters this mode when it
    /// sends data soon after receiving data. It leaves the mode when a delayed acknowledgement has
    /// to be sent without data.
    pub(crate) has_replied: bool,
}

/// Returns the counters of an established TCP connection, or `None` for any other descriptor.
pub(crate) fn tcp_counters(descriptor: RawFd) -> Option<TcpCounters> {
    // SAFETY: the calls below only read, so they are harmless if the descriptor has been closed or
    // reused.
    let socket = unsafe { BorrowedFd::borrow_raw(descriptor) };
    let info = TcpInfo::read(socket).ok()?;
    if info.state != TcpInfo::ESTABLISHED {
        return None;
    }
    let has_replied = is_in_ping_pong_mode(descriptor)?;

    Some(TcpCounters {
        sent: TcpFlow {
            bytes: info.bytes_sent_once(),
            segments: info.data_segs_out.wrapping_sub(info.total_retrans),
            age: Duration::from_millis(info.last_data_sent.into()),
        },
        received: TcpFlow {
            bytes: info.bytes_received,
            segments: info.data_segs_in,
            age: Duration::from_millis(info.last_data_recv.into()),
        },
        ack_age: Duration::from_millis(info.last_ack_recv.into()),
        has_replied,
    })
}

/// The kernel reports `TCP_QUICKACK` as off exactly while a socket is in ping-pong mode.
fn is_in_ping_pong_mode(descriptor: RawFd) -> Option<bool> {
    let mut quick_ack: libc::c_int = 0;
    let mut size = size_of_val(&quick_ack) as libc::socklen_t;
    // SAFETY: the kernel writes at most `size` bytes. The call only reads, so it is harmless if the
    // descriptor has been closed or reused.
    let status = unsafe {
        libc::getsockopt(
            descriptor,
            libc::IPPROTO_TCP,
            libc::TCP_QUICKACK,
            (&raw mut quick_ack).cast(),
            &raw mut size,
        )
    };
    (status == 0).then_some(quick_ack == 0)
}

/// Returns the inode number of a socket, which identifies it even if its descriptor is duplicated
/// or reused.
pub(crate) fn socket_inode(descriptor: RawFd) -> Option<u64> {
    // SAFETY: `fstat` only reads, so it is harmless if the descriptor has been closed or reused.
    let descriptor = unsafe { BorrowedFd::borrow_raw(descriptor) };
    let stat = rustix::fs::fstat(descriptor).ok()?;
    Some(stat.st_ino)
}

/// Returns the local and the remote address of a connected socket. The socket may be in any network
/// namespace.
pub(crate) fn connection_addresses(descriptor: RawFd) -> Option<(SocketAddr, SocketAddr)> {
    // SAFETY: the calls below only read, so they are harmless if the descriptor has been closed or
    // reused.
    let descriptor = unsafe { BorrowedFd::borrow_raw(descriptor) };
    let socket = socket2::SockRef::from(&descriptor);

    let local = socket.local_addr().ok()?.as_socket()?;
    let remote = socket.peer_addr().ok()?.as_socket()?;
    Some((local, remote))
}
