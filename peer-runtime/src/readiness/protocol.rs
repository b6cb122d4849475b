//! Names the protocol of a server that does not answer the request of `Ready::Http`.

use std::net::{Ipv4Addr, SocketAddr};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, PORT_CONNECT_TIMEOUT};

use super::http_response::{HttpStatusError, TLS_HANDSHAKE};
use super::{http, port};
use crate::options::Endpoint;
use crate::options::resolved::ResolvedOptions;

/// Finds out whether the server at `address` speaks TLS, or only HTTP/2.
///
/// Many such servers just close a connection with an HTTP/1 request, or reply with status 400, so
/// this sends the first bytes of each protocol. Those could disturb a healthy server. Call it only
/// when the start has already failed.
pub(super) async fn identify(
    from: Option<Endpoint>,
    address: SocketAddr,
) -> Option<HttpStatusError> {
    for greeting in [&tls_client_hello(), HTTP2_PREFACE] {
        let exchange = async {
            let stream = port::connect(from, address).await?;
            http::exchange(&stream, greeting).await
        };
        let deadline = Deadline::after(PORT_CONNECT_TIMEOUT);
        let Some(Ok(reply)) = io_thread::within(deadline, exchange).await else {
            continue;
        };

        match reply {
            // The server speaks HTTP/1, so it does not matter whether it also speaks HTTP/2.
            Ok(_) => return None,
            Err(protocol @ (HttpStatusError::Tls | HttpStatusError::Http2)) => {
                return Some(protocol);
            }
            Err(_) => {}
        }
    }
    None
}

/// Returns what to write instead of `Ready::Http`, for the peer with `options` whose server at
/// `address` sends `reply`.
pub(super) fn wrong_protocol_hint(
    reply: &HttpStatusError,
    address: SocketAddr,
    options: &ResolvedOptions,
) -> String {
    // `Ready::Tcp` connects to the peer's own address. That is 127.0.0.1, unless the peer is on
    // another host or in a test network.
    let is_peer_address =
        address.ip() == Ipv4Addr::LOCALHOST || options.on.is_some() || options.endpoint().is_some();
    let tcp_option = if is_peer_address {
        format!("`Ready::Tcp({})`", address.port())
    } else {
        "`Ready::TcpAt`".to_owned()
    };

    let client = match reply {
        HttpStatusError::Tls => "an HTTPS client",
        HttpStatusError::Http2 => "an HTTP/2 or gRPC client",
        HttpStatusError::Other(_) | HttpStatusError::TooLong => "a client of this server",
    };
    format!(
        "`Ready::Http` needs a port with plain HTTP/1.1; for this port, use {tcp_option}, or \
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
    const CLIENT_HELLO: u8 = 1;
    const TLS_1_0: [u8; 2] = [3, 1];
    const TLS_1_2: [u8; 2] = [3, 3];

    let version = TLS_1_2.to_vec();
    let random = vec![0; 32];
    let session = length_prefixed(1, b"");
    // AES-GCM for TLS 1.3, and AES-CBC for TLS 1.2.
    let ciphers = length_prefixed(2, b"\x13\x01\x13\x02\0\x2f\0\x3c");
    let compression = length_prefixed(1, b"\0");
    let extensions = length_prefixed(2, &tls_extensions());
    let hello = [version, random, session, ciphers, compression, extensions].concat();

    let mut handshake = vec![CLIENT_HELLO];
    handshake.extend(length_prefixed(3, &hello));

    let mut record = vec![TLS_HANDSHAKE];
    record.extend(TLS_1_0);
    record.extend(length_prefixed(2, &handshake));
    record
}

fn tls_extensions() -> Vec<u8> {
    const SUPPORTED_GROUPS: u8 = 10;
    const EC_POINT_FORMATS: u8 = 11;
    const SIGNATURE_ALGORITHMS: u8 = 13;
    const SUPPORTED_VERSIONS: u8 = 43;
    const KEY_SHARE: u8 = 51;

    let extension =
        |kind: u8, content: Vec<u8>| [vec![0, kind], length_prefixed(2, &content)].concat();
    let extensions = [
        // The groups x25519, secp256r1 and secp384r1, with uncompressed points.
        extension(SUPPORTED_GROUPS, length_prefixed(2, b"\0\x1d\0\x17\0\x18")),
        extension(EC_POINT_FORMATS, length_prefixed(1, b"\0")),
        // Signatures by ECDSA, RSA-PSS, RSA and Ed25519.
        extension(
            SIGNATURE_ALGORITHMS,
            length_prefixed(2, b"\x04\x03\x05\x03\x08\x04\x04\x01\x08\x07"),
        ),
        // The versions 1.3 and 1.2.
        extension(SUPPORTED_VERSIONS, length_prefixed(1, b"\x03\x04\x03\x03")),
        // No key share, so a server of TLS 1.3 asks for one.
        extension(KEY_SHARE, length_prefixed(2, b"")),
    ];
    extensions.concat()
}

/// Prefixes `content` with its length, in `width` bytes.
fn length_prefixed(width: usize, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let low_bytes = &length[length.len() - width..];
    [low_bytes, content].concat()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_greetings_are_ascii() {
        assert!(super::tls_client_hello().is_ascii() && super::HTTP2_PREFACE.is_ascii());
    }
}
