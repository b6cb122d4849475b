//! A port whose listener shows that a program is ready.

use std::net::SocketAddr;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;

use crate::api::options::Endpoint;
use crate::net;
use crate::util::io_thread;
use crate::util::timeouts::{ANSWER, Deadline, display};

/// Connects to a listener. The error says what happened instead.
pub(super) async fn connect(from: Option<Endpoint>, at: SocketAddr) -> Result<TcpStream, String> {
    match io_thread::within(Deadline::after(ANSWER), net::connect_from(from, at)).await {
        None => Err(format!("no answer within {}", display(ANSWER))),
        Some(Err(error)) => Err(error.to_string()),
        Some(Ok(stream)) => {
            // The kernel may choose this very port as the source of the connection, which then reaches itself.
            if let (Ok(local), Ok(remote)) = (stream.local_addr(), stream.peer_addr())
                && local == remote
            {
                // Frees the port at once. If this fails, the program finds its port in use.
                let _ = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
                return Err("nothing listens there".to_owned());
            }
            Ok(stream)
        }
    }
}
