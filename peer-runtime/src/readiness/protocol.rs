//! Names the protocol of a server that does not answer the request of `Ready::Http`.

use std::net::{Ipv4Addr, SocketAddr};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{ANSWER, Deadline};

use super::response::NoStatus;
use super::{http, port};
use crate::options::Endpoint;
use crate::options::resolved::Resolved;

/// Finds out whether the server at `at` speaks TLS, or only HTTP/2.
///
/// Many such servers just close a connection with an HTTP/1 request, or reply with status 400, so
/// this sends the first bytes of each protocol. Those could disturb a healthy server. Call it only
/// when the start has already failed.
pub(super) async fn identify(from: Option<Endpoint>, at: SocketAddr) -> Option<NoStatus> {
    for greeting in [&tls(), HTTP2] {
        let reply = async {
            http::exchange(&port::connect(from, at).await.ok()?, greeting)
                .await
                .ok()
        };
        match io_thread::within(Deadline::after(ANSWER), reply)
            .await
            .flatten()
        {
            Some(Err(protocol @ (NoStatus::Tls | NoStatus::Http2))) => return Some(protocol),
            // The server speaks HTTP/1, so it does not matter whether it also speaks HTTP/2.
            Some(Ok(_)) => return None,
            _ => {}
        }
    }
    None
}

/// Returns what to write instead of `Ready::Http`, for the peer with `options` whose server at `at`
/// sends `reply`.
pub(super) fn advice(reply: &NoStatus, at: SocketAddr, options: &Resolved) -> String {
    let is_peer =
        at.ip() == Ipv4Addr::LOCALHOST || options.on.is_some() || options.endpoint().is_some();
    let tcp = if is_peer {
        format!("`Ready::Tcp({})`", at.port())
    } else {
        "`Ready::TcpAt`".to_owned()
    };
    let client = match reply {
        NoStatus::Tls => "an HTTPS client",
        NoStatus::Http2 => "an HTTP/2 or gRPC client",
        NoStatus::Other(_) | NoStatus::TooLong => "a client of this server",
    };
    format!(
        "`Ready::Http` needs a port with plain HTTP/1.1; for this port, use {tcp}, or \
         `Ready::Check` with {client}"
    )
}

/// The connection preface, and an empty SETTINGS frame.
const HTTP2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// Returns a ClientHello that servers of TLS 1.2 and 1.3 accept. An alert would also identify TLS,
/// but some servers close the connection without sending theirs.
///
/// All bytes are ASCII, as those of an HTTP request are, so that a server that reads text can
/// decode them.
fn tls() -> Vec<u8> {
    let extension = |kind: u8, content: Vec<u8>| [vec![0, kind], sized(2, &content)].concat();
    let extensions = [
        // The groups x25519, secp256r1 and secp384r1, with uncompressed points.
        extension(10, sized(2, b"\0\x1d\0\x17\0\x18")),
        extension(11, sized(1, b"\0")),
        // Signatures by ECDSA, RSA-PSS, RSA and Ed25519.
        extension(13, sized(2, b"\x04\x03\x05\x03\x08\x04\x04\x01\x08\x07")),
        // The versions 1.3 and 1.2.
        extension(43, sized(1, b"\x03\x04\x03\x03")),
        // No key share, so a server of TLS 1.3 asks for one.
        extension(51, sized(2, b"")),
    ];
    let (version, random, session, compression) =
        (vec![3, 3], vec![0; 32], sized(1, b""), sized(1, b"\0"));
    // AES-GCM for TLS 1.3, and AES-CBC for TLS 1.2.
    let ciphers = sized(2, b"\x13\x01\x13\x02\0\x2f\0\x3c");
    let hello = [
        version,
        random,
        session,
        ciphers,
        compression,
        sized(2, &extensions.concat()),
    ]
    .concat();
    let handshake = [vec![1], sized(3, &hello)].concat();
    [vec![0x16, 3, 1], sized(2, &handshake)].concat()
}

/// Prefixes `content` with its length, in `width` bytes.
fn sized(width: usize, content: &[u8]) -> Vec<u8> {
    [
        &content.len().to_be_bytes()[size_of::<usize>() - width..],
        content,
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_greetings_are_ascii() {
        assert!(super::tls().is_ascii() && super::HTTP2.is_ascii());
    }
}
