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

/// Tries each type of socket in turn, until one matches that of the listener.
fn connect_to(address: &SockAddr) -> io::Result<()> {
    for socket_type in [Type::STREAM, Type::DGRAM] {
        match connect_with_type(address, socket_type) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::PROTOTYPE) => {}
            connected => return connected,
        }
    }
    connect_with_type(address, Type::SEQPACKET)
}

fn connect_with_type(address: &SockAddr, socket_type: Type) -> io::Result<()> {
    let socket = Socket::new(Domain::UNIX, socket_type, None)?;
    socket.set_nonblocking(true)?;
    match socket.connect(address) {
        // `WouldBlock` means that a listener exists but its accept queue is full.
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
        connected => connected,
    }
}
