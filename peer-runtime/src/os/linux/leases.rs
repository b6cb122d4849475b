//! Names that are shared between processes, and released when their holder exits.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

/// A name that no other process of this network namespace holds: an abstract Unix socket.
///
/// The name is free when the last copy of the socket is closed, so its holder must not leave copies to forked children.
#[derive(Debug)]
pub(crate) struct NameLease {
    _socket: UnixListener,
}

impl NameLease {
    /// Acquires a name of at most 107 bytes. Fails with `AddrInUse` if the name is already held.
    pub(crate) fn take(name: &[u8]) -> io::Result<Self> {
        Ok(Self { _socket: UnixListener::bind_addr(&SocketAddr::from_abstract_name(name)?)? })
    }
}
