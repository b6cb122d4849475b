//! Names the protocol of a server that does not answer the request of `Ready::Http`.

use std::net::{Ipv4Addr, SocketAddr};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{ANSWER, Deadline};

use super::response::NoStatus;
use super::{greetings, http, port};
use crate::options::{Endpoint, StartOptions};

/// Finds out whether the server at `at` speaks TLS, or only HTTP/2.
///
/// Many such servers just close a connection with an HTTP/1 request, or reply with status 400, so this sends the first
/// bytes of each protocol. Those could disturb a healthy server. Call it only when the start has already failed.
pub(super) async fn identify(from: Option<Endpoint>, at: SocketAddr) -> Option<NoStatus> {
    for greeting in [&greetings::tls(), greetings::HTTP2] {
        let reply = async { http::exchange(&port::connect(from, at).await.ok()?, greeting).await.ok() };
        match io_thread::within(Deadline::after(ANSWER), reply).await.flatten() {
            Some(Err(protocol @ (NoStatus::Tls | NoStatus::Http2))) => return Some(protocol),
            // The server speaks HTTP/1, so it does not matter whether it also speaks HTTP/2.
            Some(Ok(_)) => return None,
            _ => {}
        }
    }
    None
}

/// Returns what to write instead of `Ready::Http`, for the peer with `options` whose server at `at` sends `reply`.
pub(super) fn advice(reply: &NoStatus, at: SocketAddr, options: &StartOptions) -> String {
    let is_peer = at.ip() == Ipv4Addr::LOCALHOST || options.on.is_some() || options.endpoint().is_some();
    let tcp = if is_peer { format!("`Ready::Tcp({})`", at.port()) } else { "`Ready::TcpAt`".to_owned() };
    let client = match reply {
        NoStatus::Tls => "an HTTPS client",
        NoStatus::Http2 => "an HTTP/2 or gRPC client",
        NoStatus::Other(_) | NoStatus::TooLong => "a client of this server",
    };
    format!("`Ready::Http` needs a port with plain HTTP/1.1; for this port, use {tcp}, or `Ready::Check` with {client}")
}
