//! Detects that a program is ready by connecting to its Unix socket.

use std::ffi::OsString;
use std::io;
use std::path::Path;

use rustix::io::Errno;
use socket2::{Domain, SockAddr, Socket, Type};

use crate::options::abstract_socket_name;
use crate::os::ShortPath;

/// Connects to the socket and closes the connection again. Never blocks.
pub(super) fn connect(path: &Path) -> io::Result<()> {
    if let Some(name) = abstract_socket_name(path) {
        let mut address = OsString::from("\0");
        address.push(name);
        return connect_to(&SockAddr::unix(address)?);
    }
    match SockAddr::unix(path) {
        Ok(address) => connect_to(&address),
        // The path is too long for a socket address (about 100 bytes), so connect through a shorter
        // path to the same file. Such a socket can exist if the server bound it by a relative path.
        Err(_) => {
            let short = ShortPath::new(path)?;
            connect_to(&SockAddr::unix(short.path())?)
        }
    }
}

fn connect_to(address: &SockAddr) -> io::Result<()> {
    let is_other_type = |error: &io::Error| Errno::from_io_error(error) == Some(Errno::PROTOTYPE);
    let connect = |kind| {
        let socket = Socket::new(Domain::UNIX, kind, None)?;
        socket.set_nonblocking(true)?;
        match socket.connect(address) {
            // `WouldBlock` means that a listener exists but its accept queue is full.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            connected => connected,
        }
    };
    let mut connected = connect(Type::STREAM);
    for kind in [Type::DGRAM, Type::SEQPACKET] {
        if connected.as_ref().is_err_and(is_other_type) {
            connected = connect(kind);
        }
    }
    connected
}
