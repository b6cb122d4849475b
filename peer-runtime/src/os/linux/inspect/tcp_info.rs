//! What the kernel knows about a TCP connection.

use std::os::fd::{BorrowedFd, RawFd};
use std::time::Duration;

/// Fields of `struct tcp_info` in `linux/tcp.h`, counted in words of 4 bytes. The C library's struct ends before the last.
const LAST_DATA_SENT: usize = 11;
const LAST_DATA_RECEIVED: usize = 13;
const DATA_SEGMENTS_OUT: usize = 39;

/// How many segments with data a socket has sent, and the time since it sent or received one. `None` for any other
/// descriptor.
pub(crate) fn tcp_silence(descriptor: RawFd) -> Option<(u32, Duration)> {
    let mut info = [0_u32; DATA_SEGMENTS_OUT + 1];
    let mut size = libc::socklen_t::try_from(size_of_val(&info)).ok()?;
    // SAFETY: the kernel writes at most `size` bytes. The call changes nothing, so the descriptor may be closed or reused.
    let status = unsafe {
        libc::getsockopt(descriptor, libc::IPPROTO_TCP, libc::TCP_INFO, info.as_mut_ptr().cast(), &raw mut size)
    };
    let since = Duration::from_millis(info[LAST_DATA_SENT].min(info[LAST_DATA_RECEIVED]).into());
    (status == 0).then_some((info[DATA_SEGMENTS_OUT], since))
}

/// The local and the remote port of a connected socket, in whichever network namespace.
pub(crate) fn connection_ports(descriptor: RawFd) -> Option<(u16, u16)> {
    // SAFETY: the calls change nothing, so the descriptor may be closed or reused.
    let descriptor = unsafe { BorrowedFd::borrow_raw(descriptor) };
    let socket = socket2::SockRef::from(&descriptor);
    Some((socket.local_addr().ok()?.as_socket()?.port(), socket.peer_addr().ok()?.as_socket()?.port()))
}
