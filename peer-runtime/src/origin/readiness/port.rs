//! Detects that a program is ready by connecting to its TCP port.

use std::net::SocketAddr;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{ANSWER, Deadline, display};
use socket2::SockRef;
use tokio::net::TcpStream;

use crate::api::options::Endpoint;
use crate::faults::table;

/// Connects to the listener at `at`. The error describes why connecting failed.
pub(super) async fn connect(from: Option<Endpoint>, at: SocketAddr) -> Result<TcpStream, String> {
    match io_thread::within(Deadline::after(ANSWER), table::connect_from(from, at)).await {
        None => Err(format!("no answer within {}", display(ANSWER))),
        Some(Err(error)) => Err(error.to_string()),
        Some(Ok(stream)) => {
            // Detect a self-connection: the kernel may choose the target port as the source port, and the socket then
            // connects to itself.
            if let (Ok(local), Ok(remote)) = (stream.local_addr(), stream.peer_addr())
                && local == remote
            {
                // A linger time of zero frees the port as soon as the socket is closed. If this call fails, the peer
                // will find its port in use.
                let _ = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
                return Err("nothing listens there".to_owned());
            }
            Ok(stream)
        }
    }
}
