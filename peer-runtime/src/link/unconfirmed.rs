//! TCP connections whose handshake has not finished yet.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use peer_base::util::io_thread::{self, Pending};
use peer_base::util::timeouts::Deadline;
use tokio::net::TcpStream;

use super::handshake::{Authenticated, Handshake, HandshakeStep};

/// How long a TCP client has, after it connects, to prove that it is the peer.
const PROOF: Duration = Duration::from_secs(5);

/// The maximum number of concurrent handshakes. Further clients wait in the kernel's backlog. The
/// real peer sends its hello as soon as it connects. Only an unrelated client that stays silent
/// takes long, and it is dropped after [`PROOF`].
const MOST: usize = 16;

/// The set of unfinished handshakes. Dropping the set closes their connections.
#[derive(Default)]
pub(super) struct PendingHandshakes(Pending<Option<Authenticated>>);

impl PendingHandshakes {
    pub(super) fn is_full(&self) -> bool {
        self.0.len() >= MOST
    }

    /// Begins a handshake, which fails after [`PROOF`].
    pub(super) fn begin(&mut self, socket: OwnedFd, token: [u8; 32]) -> io::Result<()> {
        let socket = TcpStream::from_std(socket.into())?;
        self.0.push(Box::pin(async move {
            io_thread::within(Deadline::after(PROOF), authenticate(socket, token))
                .await
                .flatten()
        }));
        Ok(())
    }

    /// Waits until a handshake ends. Returns `Some(Some(peer))` if it succeeded, `Some(None)` if it
    /// failed, and `None` if no handshake is pending.
    pub(super) async fn next(&mut self) -> Option<Option<Authenticated>> {
        io_thread::next(&mut self.0).await
    }
}

async fn authenticate(socket: TcpStream, token: [u8; 32]) -> Option<Authenticated> {
    let mut handshake = Handshake::new();
    loop {
        let bytes = read(&socket, handshake.spare()).await?;
        handshake.filled(bytes);
        match handshake.check(&token) {
            HandshakeStep::Proved(hello) => {
                let socket = socket.into_std().ok()?.into();
                return Some(Authenticated {
                    socket,
                    stream: handshake.into_stream(),
                    hello,
                });
            }
            HandshakeStep::Refused => return None,
            HandshakeStep::Unfinished => {}
        }
    }
}

/// Waits for data, and reads as much as fits in `buffer`. Returns `None` at the end of the
/// connection or after an error.
async fn read(socket: &TcpStream, buffer: &mut [u8]) -> Option<usize> {
    loop {
        socket.readable().await.ok()?;
        match socket.try_read(buffer) {
            Ok(0) => return None,
            Ok(bytes) => return Some(bytes),
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                ) => {}
            Err(_) => return None,
        }
    }
}
