//! Sends and receives length-prefixed terms over an in-process socket. The socket is the local end
//! of a control connection that uses Erlang distribution as its transport.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream as Blocking;

use tokio::net::UnixStream;

use crate::term::tag;

#[derive(Debug)]
pub struct TermSocket {
    socket: UnixStream,
    received: Vec<u8>,
}

impl TermSocket {
    /// Creates a socket pair. The node or the origin uses the first socket as its control
    /// connection. Pass the second socket to `TermSocket::new`.
    pub fn pair() -> io::Result<(OwnedFd, Blocking)> {
        let (other, own) = Blocking::pair()?;
        own.set_nonblocking(true)?;
        Ok((other.into(), own))
    }

    /// Wraps `socket`. Must be called on the I/O thread.
    pub fn new(socket: Blocking) -> io::Result<Self> {
        Ok(Self {
            socket: UnixStream::from_std(socket)?,
            received: Vec::new(),
        })
    }

    /// Waits for the next term, and returns it without the version byte. Returns `None` at the end
    /// of the stream. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Vec<u8>> {
        loop {
            if let Some((length, rest)) = self.received.split_first_chunk::<4>() {
                let length = u32::from_be_bytes(*length) as usize;
                if let Some(term) = rest.get(..length) {
                    let term = term.strip_prefix(&[tag::VERSION]).unwrap_or(term).to_vec();
                    self.received.drain(..length + 4);
                    return Some(term);
                }
            }
            self.socket.readable().await.ok()?;
            let mut buffer = [0; 16 << 10];
            match self.socket.try_read(&mut buffer) {
                Ok(0) => return None,
                Ok(bytes) => {
                    self.received.extend_from_slice(&buffer[..bytes]);
                    // Yield after a full buffer, so that a sender that never pauses cannot
                    // monopolise the I/O thread.
                    if bytes == buffer.len() {
                        tokio::task::yield_now().await;
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(_) => return None,
            }
        }
    }

    /// Sends a term. `term` must not include the version byte, which this method adds.
    pub async fn send(&self, term: &[u8]) -> io::Result<()> {
        let length = u32::try_from(term.len() + 1)
            .map_err(io::Error::other)?
            .to_be_bytes();
        write_all(&self.socket, &[&length, &[tag::VERSION][..], term].concat()).await
    }
}

pub(super) async fn write_all(socket: &UnixStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        socket.writable().await?;
        match socket.try_write(bytes) {
            Ok(written) => bytes = &bytes[written..],
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
