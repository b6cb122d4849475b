//! Names that are shared between processes, and released when their holder exits.
//!
//! A name is an abstract Unix socket, because binding one is atomic, and the socket disappears when
//! its holder dies.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

/// Exclusive ownership of a name within this network namespace. The name is reserved by binding an
/// abstract Unix socket.
///
/// The name becomes free only when the last copy of the socket is closed. The owner must therefore
/// not leave copies open in forked children.
#[derive(Debug)]
pub struct NameLease {
    _socket: UnixListener,
}

impl NameLease {
    /// Acquires a name of at most 107 bytes. Fails with `AddrInUse` if the name is already held.
    pub fn acquire(name: &[u8]) -> io::Result<Self> {
        Ok(Self {
            _socket: UnixListener::bind_addr(&SocketAddr::from_abstract_name(name)?)?,
        })
    }
}
