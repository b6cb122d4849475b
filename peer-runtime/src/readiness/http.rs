//! Detects that a program is ready by the response status of an HTTP request.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, PORT_CONNECT_TIMEOUT};
use socket2::SockRef;
use tokio::net::TcpStream;

use super::http_response::{self, HttpStatus, HttpStatusError};
use super::port;
use crate::options::{Endpoint, HttpRequest, UrlHost};

/// Tries each address of the server in turn, and returns the first connection that succeeds. The
/// error describes why connecting failed.
pub(super) async fn connect(
    from: Option<Endpoint>,
    request: &HttpRequest,
) -> io::Result<(SocketAddr, TcpStream)> {
    let mut first_error = None;
    for address in resolve(&request.host, request.port).await? {
        match port::connect(from, address).await {
            Ok(stream) => return Ok((address, stream)),
            Err(error) if first_error.is_none() => first_error = Some(error),
            Err(_) => {}
        }
    }
    Err(first_error.unwrap_or_else(|| io::Error::other("its host has no address")))
}

async fn resolve(host: &UrlHost, port: u16) -> io::Result<Vec<SocketAddr>> {
    match host {
        UrlHost::Localhost => Ok(vec![
            (Ipv4Addr::LOCALHOST, port).into(),
            (Ipv6Addr::LOCALHOST, port).into(),
        ]),
        UrlHost::Ip(ip) => Ok(vec![(*ip, port).into()]),
        UrlHost::Name(name) => match tokio::net::lookup_host((&**name, port)).await {
            Ok(addresses) => Ok(addresses.collect()),
            Err(error) => Err(io::Error::new(
                error.kind(),
                format!("cannot resolve `{name}`: {error}"),
            )),
        },
    }
}

/// Sends the request, and reads the status of the response. The outer error describes how the
/// connection ended without a reply.
pub(super) async fn get_status(
    stream: TcpStream,
    request: &HttpRequest,
) -> io::Result<Result<HttpStatus, HttpStatusError>> {
    let reply = exchange(&stream, request.text.as_bytes()).await?;
    if reply.is_ok() {
        io_thread::spawn(async move {
            // The status is known, so an error in the rest of the response does not matter.
            let _ = io_thread::within(Deadline::after(PORT_CONNECT_TIMEOUT), drain(&stream)).await;
        });
    }
    Ok(reply)
}

/// Sends `bytes`, and reads the reply until it has a status or cannot have one. The outer error is
/// as for [`get_status`].
pub(super) async fn exchange(
    stream: &TcpStream,
    bytes: &[u8],
) -> io::Result<Result<HttpStatus, HttpStatusError>> {
    write_all(stream, bytes).await?;

    let mut received = Vec::new();
    loop {
        let is_closed = read_more(stream, &mut received).await? == 0;
        if is_closed {
            // Treat the bytes received so far as a complete line.
            received.push(b'\n');
        }

        match http_response::parse_status(&received).transpose() {
            Some(reply) => return Ok(reply),
            None if is_closed => {
                return Err(io::Error::other(
                    "the server closed the connection without a status",
                ));
            }
            None => {}
        }
    }
}

/// Reads the rest of the response. Closing the connection with unread data would reset it, which
/// many servers log as an error.
async fn drain(stream: &TcpStream) -> io::Result<()> {
    SockRef::from(stream).shutdown(Shutdown::Write)?;
    while read_more(stream, &mut Vec::new()).await? > 0 {
        // Yield, so that an endless response cannot monopolize the I/O thread.
        tokio::task::yield_now().await;
    }
    Ok(())
}

async fn write_all(stream: &TcpStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        stream.writable().await?;
        match stream.try_write(bytes) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
            Ok(written) => bytes = &bytes[written..],
        }
    }
    Ok(())
}

/// Reads from `stream` and appends to `received`. Returns the number of new bytes, which is 0 at
/// the end of the stream.
async fn read_more(stream: &TcpStream, received: &mut Vec<u8>) -> io::Result<usize> {
    loop {
        stream.readable().await?;
        let mut buffer = [0; 8 << 10];
        match stream.try_read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
            Ok(bytes) => {
                received.extend_from_slice(&buffer[..bytes]);
                return Ok(bytes);
            }
        }
    }
}
