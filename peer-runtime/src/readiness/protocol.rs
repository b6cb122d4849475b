//! Names the protocol of a server that does not answer the request of `Ready::Http`.

use std::net::{Ipv4Addr, SocketAddr};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, PORT_CONNECT_TIMEOUT};

use super::http_response::HttpStatusError;
use super::{http, port};
use crate::options::Endpoint;
use crate::options::resolved::ResolvedOptions;

/// Finds out whether the server at `at` speaks TLS, or only HTTP/2.
///
/// Many such servers just close a connection with an HTTP/1 request, or reply with status 400, so
/// this sends the first bytes of each protocol. Those could disturb a healthy server. Call it only
/// when the start has already failed.
pub(super) async fn identify(from: Option<Endpoint>, at: SocketAddr) -> Option<HttpStatusError> {
    for greeting in [&tls_client_hello(), HTTP2_PREFACE] {
        let reply = async {
            http::exchange(&port::connect(from, at).await.ok()?, greeting)
                .await
                .ok()
        };
        match io_thread::within(Deadline::after(PORT_CONNECT_TIMEOUT), reply)
            .await
            .flatten()
        {
            Some(Err(protocol @ (HttpStatusError::Tls | HttpStatusError::Http2))) => {
                return Some(protocol);
            }
            // The server speaks HTTP/1, so it does not matter whether it also speaks HTTP/2.
            Some(Ok(_)) => return None,
            _ => {}
        }
    }
    None
}

/// Returns what to write instead of `Ready::Http`, for the peer with `options` whose server at `at`
/// sends `reply`.
pub(super) fn wrong_protocol_hint(
    reply: &HttpStatusError,
    at: SocketAddr,
    options: &ResolvedOptions,
) -> String {
    let is_peer =
        at.ip() == Ipv4Addr::LOCALHOST || options.on.is_some() || options.endpoint().is_some();
    let tcp = if is_peer {
        format!("`Ready::Tcp({})`", at.port())
    } else {
        "`Ready::TcpAt`".to_owned()
    };
    let client = match reply {
        HttpStatusError::Tls => "an HTTPS client",
        HttpStatusError::Http2 => "an HTTP/2 or gRPC client",
        HttpStatusError::Other(_) | HttpStatusError::TooLong => "a client of this server",
    };
    format!(
        "`Ready::Http` needs a port with plain HTTP/1.1; for this port, use {tcp}, or \
         `Ready::Check` with {client}"
    )
}

/// The connection preface, and an empty SETTINGS frame.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// Returns a ClientHello that servers of TLS 1.2 and 1.3 accept. An alert would also identify TLS,
/// but some servers close the connection without sending theirs.
///
/// All bytes are ASCII, as those of an HTTP request are, so that a server that reads text can
/// decode them.
fn tls_client_hello() -> Vec<u8> {
    let extension =
        |kind: u8, content: Vec<u8>| [vec![0, kind], length_prefixed(2, &content)].concat();
    let extensions = [
        // The groups x25519, secp256r1 and secp384r1, with uncompressed points.
        extension(10, length_prefixed(2, b"\0\x1d\0\x17\0\x18")),
        extension(11, length_prefixed(1, b"\0")),
        // Signatures by ECDSA, RSA-PSS, RSA and Ed25519.
        extension(
            13,
            length_prefixed(2, b"\x04\x03\x05\x03\x08\x04\x04\x01\x08\x07"),
        ),
        // The versions 1.3 and 1.2.
        extension(43, length_prefixed(1, b"\x03\x04\x03\x03")),
        // No key share, so a server of TLS 1.3 asks for one.
        extension(51, length_prefixed(2, b"")),
    ];
    let (version, random, session, compression) = (
        vec![3, 3],
        vec![0; 32],
        length_prefixed(1, b""),
        length_prefixed(1, b"\0"),
    );
    // AES-GCM for TLS 1.3, and AES-CBC for TLS 1.2.
    let ciphers = length_prefixed(2, b"\x13\x01\x13\x02\0\x2f\0\x3c");
    let hello = [
        version,
        random,
        session,
        ciphers,
        compression,
        length_prefixed(2, &extensions.concat()),
    ]
    .concat();
    let handshake = [vec![1], length_prefixed(3, &hello)].concat();
    [vec![0x16, 3, 1], length_prefixed(2, &handshake)].concat()
}

/// Prefixes `content` with its length, in `width` bytes.
fn length_prefixed(width: usize, content: &[u8]) -> Vec<u8> {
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
        assert!(super::tls_client_hello().is_ascii() && super::HTTP2_PREFACE.is_ascii());
    }
}
