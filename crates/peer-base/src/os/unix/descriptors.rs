//! Pipes and sockets that do not block.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::net::SendFlags;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// The flag that makes a send to a closed socket fail without raising SIGPIPE. rustix lacks this
/// flag on macOS.
pub const SEND_NO_SIGPIPE: SendFlags =
    SendFlags::from_bits_retain(libc::MSG_NOSIGNAL.cast_unsigned());

/// Registers a descriptor with the I/O thread's runtime. That runtime must be the current tokio
/// runtime.
pub fn register_async_fd(fd: OwnedFd, interest: Interest) -> io::Result<AsyncFd<OwnedFd>> {
    #[allow(
        deprecated,
        reason = "it is sound for an `OwnedFd`, and older versions of tokio lack its replacement"
    )]
    AsyncFd::with_interest(fd, interest)
}

/// Configures a TCP socket to poll as writable only after the kernel has sent all queued data.
/// Returns false if the descriptor is not a TCP socket.
pub fn set_writable_only_when_sent(socket: &OwnedFd) -> bool {
    /// The socket option from `netinet/tcp.h`. libc and socket2 do not define it on macOS.
    const TCP_NOTSENT_LOWAT: i32 = if cfg!(target_os = "macos") { 0x201 } else { 25 };

    // The socket is writable while it has fewer unsent bytes than this.
    let low_water_mark = 1_i32;
    // SAFETY: the option takes an integer of 4 bytes.
    let status = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            TCP_NOTSENT_LOWAT,
            (&raw const low_water_mark).cast(),
            size_of_val(&low_water_mark) as libc::socklen_t,
        )
    };
    status == 0
}
