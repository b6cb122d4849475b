//! Reads the kernel's statistics for a TCP connection.

use std::net::SocketAddr;
use std::os::fd::{BorrowedFd, RawFd};
use std::time::Duration;

/// Field offsets in `struct tcp_info` of `linux/tcp.h`, in 4-byte words. The C library's struct
/// lacks the later fields.
const STATE: usize = 0;
const LAST_DATA_SENT: usize = 11;
const LAST_DATA_RECEIVED: usize = 13;
const LAST_ACK_RECEIVED: usize = 14;
const SEGMENTS_RETRANSMITTED: usize = 25;
const BYTES_RECEIVED: usize = 32;
const DATA_SEGMENTS_IN: usize = 38;
const DATA_SEGMENTS_OUT: usize = 39;
const BYTES_SENT: usize = 50;
const BYTES_RETRANSMITTED: usize = 52;

/// `TCP_ESTABLISHED`, as the first byte of the word at [`STATE`] has it.
const ESTABLISHED: u8 = 1;

/// The traffic in one direction of a connection, counted since the connection was opened.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Flow {
    pub(crate) bytes: u64,
    pub(crate) segments: u32,
    /// The time since the last data segment. Its resolution is one tick of the kernel's clock,
    /// which is 1 to 10 ms.
    pub(crate) age: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TcpCounters {
    /// The data that was sent, not counting retransmissions.
    pub(crate) sent: Flow,
    pub(crate) received: Flow,
    /// The time since the last acknowledgement arrived, with or without data.
    pub(crate) ack_age: Duration,
    /// Whether the socket is in the kernel's "ping-pong" mode. A socket enters this mode when it
    /// sends data soon after receiving data. It leaves the mode when a delayed acknowledgement has
    /// to be sent without data.
    pub(crate) has_replied: bool,
}

/// Returns the counters of an established TCP connection, or `None` for any other descriptor.
pub(crate) fn tcp_counters(descriptor: RawFd) -> Option<TcpCounters> {
    let info: [u32; BYTES_RETRANSMITTED + 2] = tcp_option(descriptor, libc::TCP_INFO)?;
    if info[STATE].to_ne_bytes()[0] != ESTABLISHED {
        return None;
    }
    let [quick_ack] = tcp_option(descriptor, libc::TCP_QUICKACK)?;

    let age = |index: usize| Duration::from_millis(info[index].into());
    let read_u64 = |index: usize| {
        let [low, high] = if cfg!(target_endian = "little") {
            [index, index + 1]
        } else {
            [index + 1, index]
        };
        (u64::from(info[high]) << 32) | u64::from(info[low])
    };

    Some(TcpCounters {
        sent: Flow {
            bytes: read_u64(BYTES_SENT).saturating_sub(read_u64(BYTES_RETRANSMITTED)),
            segments: info[DATA_SEGMENTS_OUT].wrapping_sub(info[SEGMENTS_RETRANSMITTED]),
            age: age(LAST_DATA_SENT),
        },
        received: Flow {
            bytes: read_u64(BYTES_RECEIVED),
            segments: info[DATA_SEGMENTS_IN],
            age: age(LAST_DATA_RECEIVED),
        },
        ack_age: age(LAST_ACK_RECEIVED),
        has_replied: quick_ack == 0,
    })
}

/// Reads a socket option of the TCP level, as 4-byte words.
fn tcp_option<const WORDS: usize>(descriptor: RawFd, name: libc::c_int) -> Option<[u32; WORDS]> {
    let mut value = [0; WORDS];
    let mut size = libc::socklen_t::try_from(size_of_val(&value)).ok()?;
    // SAFETY: the kernel writes at most `size` bytes. The call only reads, so it is harmless if the
    // descriptor has been closed or reused.
    let status = unsafe {
        libc::getsockopt(
            descriptor,
            libc::IPPROTO_TCP,
            name,
            value.as_mut_ptr().cast(),
            &raw mut size,
        )
    };
    (status == 0).then_some(value)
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
