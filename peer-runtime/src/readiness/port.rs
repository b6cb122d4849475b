//! Detects that a program is ready by connecting to its TCP port.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, PORT_CONNECT_TIMEOUT, format_duration};
use rustix::io::Errno;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::TcpStream;

use crate::faults::provider;
use crate::options::Endpoint;

/// Connects to the listener at `at`. The error describes why connecting failed.
pub(super) async fn connect(from: Option<Endpoint>, at: SocketAddr) -> io::Result<TcpStream> {
    let connected = async {
        if from.is_some() {
            provider::connect_from(from, at).await
        } else {
            connect_directly(at).await
        }
    };
    match io_thread::within(Deadline::after(PORT_CONNECT_TIMEOUT), connected).await {
        None => Err(io::Error::new(
            io::ErrorKind::TimedOut,
            format!("no answer within {}", format_duration(PORT_CONNECT_TIMEOUT)),
        )),
        Some(Err(error)) => Err(error),
        Some(Ok(stream)) => {
            // Detect a self-connection: the kernel may choose the target port as the source port,
            // and the socket then connects to itself.
            if let (Ok(local), Ok(remote)) = (stream.local_addr(), stream.peer_addr())
                && local == remote
            {
                // A linger time of zero frees the port as soon as the socket is closed. If this
                // call fails, the peer will find its port in use.
                let _ = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
                return Err(io::Error::new(
                    io::ErrorKind::ConnectionRefused,
                    "nothing listens there",
                ));
            }
            Ok(stream)
        }
    }
}

/// Like `TcpStream::connect`, but cheaper if nothing listens on a port of this machine. The kernel
/// then refuses at once, so the socket needs neither the event loop nor a timer.
async fn connect_directly(at: SocketAddr) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(at), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    let is_failure = |error: &io::Error| Errno::from_io_error(error) != Some(Errno::INPROGRESS);
    if let Some(error) = socket
        .connect(&at.into())
        .err()
        .filter(is_failure)
        .or(socket.take_error()?)
    {
        return Err(error);
    }
    let stream = TcpStream::from_std(socket.into())?;
    stream.writable().await?;
    stream.take_error()?.map_or(Ok(stream), Err)
}
