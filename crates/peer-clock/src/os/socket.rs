//! Reads what the kernel knows about the traffic of a socket.

use std::os::fd::{AsRawFd, OwnedFd};

use crate::formula::{MILLISECOND, Nanos};

/// Returns the time since a TCP socket has sent data, unless it has received data in a later tick
/// of the kernel.
pub(crate) fn unanswered_for(socket: &OwnedFd) -> Option<Nanos> {
    const ESTABLISHED: u8 = 1;
    const SYN_SENT: u8 = 2;

    // SAFETY: zeroes are a valid `tcp_info`.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut size = size_of_val(&info) as libc::socklen_t;
    // SAFETY: the kernel writes at most `size` bytes.
    unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            (&raw mut info).cast(),
            &raw mut size,
        )
    };

    let millis_since_sent = info.tcpi_last_data_sent;
    match info.tcpi_state {
        SYN_SENT => Some(0),
        ESTABLISHED if millis_since_sent <= info.tcpi_last_data_recv => {
            Some(i64::from(millis_since_sent) * MILLISECOND)
        }
        _ => None,
    }
}
