//! Pipes and sockets that do not block.

use std::io;
use std::os::fd::OwnedFd;

use rustix::net::SendFlags;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// A send to a closed socket fails, and raises no SIGPIPE. rustix lacks this flag on macOS.
pub(crate) const SEND_QUIETLY: SendFlags = SendFlags::from_bits_retain(libc::MSG_NOSIGNAL.cast_unsigned());

/// Registers a descriptor with the I/O thread, which must be the current runtime.
pub(crate) fn watch(fd: OwnedFd, interest: Interest) -> io::Result<AsyncFd<OwnedFd>> {
    #[allow(deprecated, reason = "it is sound for an `OwnedFd`, and older versions of tokio lack its replacement")]
    AsyncFd::with_interest(fd, interest)
}
