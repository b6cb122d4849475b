//! The status of an HTTP response.

use std::fmt;

use httparse::Response;
use peer_base::text::truncate;

/// The maximum number of bytes up to the end of the final status line, including interim responses.
pub(crate) const MAX_HEAD_BYTES: usize = 64 << 10;

/// How many bytes of the server's response are quoted in an error.
const MAX_QUOTED_BYTES: usize = 80;

const SWITCHING_PROTOCOLS: u16 = 101;

/// The length of the header of an HTTP/2 frame.
const HTTP2_FRAME_HEADER_BYTES: usize = 9;
/// The types of the frames with which an HTTP/2 server replies.
const HTTP2_SETTINGS: u8 = 4;
const HTTP2_GOAWAY: u8 = 7;

/// A TLS record begins with its type and the major version of the protocol.
const TLS_ALERT: u8 = 0x15;
pub(super) const TLS_HANDSHAKE: u8 = 0x16;
const TLS_MAJOR_VERSION: u8 = 3;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HttpStatus {
    pub(crate) code: u16,
    reason: String,
}

impl HttpStatus {
    /// Whether no other status follows, as it does after `100 Continue`.
    fn is_final(&self) -> bool {
        self.code >= 200 || self.code == SWITCHING_PROTOCOLS
    }
}

impl fmt::Display for HttpStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{} {}", self.code, self.reason).trim_end())
    }
}

/// Why a reply contains no status.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum HttpStatusError {
    Tls,
    Http2,
    /// Another protocol, with the escaped start of the reply.
    Other(String),
    TooLong,
}

impl fmt::Display for HttpStatusError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tls => f.write_str("the server expects TLS on this port"),
            Self::Http2 => {
                f.write_str("the server speaks only HTTP/2 on this port, as gRPC servers do")
            }
            Self::Other(start) => write!(f, "the response is not HTTP/1: \"{start}\""),
            Self::TooLong => write!(
                f,
                "the first {MAX_HEAD_BYTES} bytes of the response contain no status"
            ),
        }
    }
}

/// Reads the final status from the first bytes of a response. Returns `None` if it needs more
/// bytes. Fails if the response is TLS, HTTP/2 or malformed, or has no final status within
/// [`MAX_HEAD_BYTES`].
pub(crate) fn parse_status(received: &[u8]) -> Result<Option<HttpStatus>, HttpStatusError> {
    match received {
        [TLS_ALERT | TLS_HANDSHAKE, TLS_MAJOR_VERSION, ..] => return Err(HttpStatusError::Tls),
        // A frame header has three bytes of length, the type, the flags (none) and the stream (0).
        [0, _, _, HTTP2_SETTINGS | HTTP2_GOAWAY, 0, 0, 0, 0, 0, ..] => {
            return Err(HttpStatusError::Http2);
        }
        // These bytes may still become one of the two cases above.
        [TLS_ALERT | TLS_HANDSHAKE] => return Ok(None),
        [0, ..] if received.len() < HTTP2_FRAME_HEADER_BYTES => return Ok(None),
        _ => {}
    }

    let head = &received[..received.len().min(MAX_HEAD_BYTES)];
    let mut expects_status_line = true;
    for line in head.split_inclusive(|byte| *byte == b'\n') {
        if matches!(line, b"\n" | b"\r\n") {
            // An empty line ends the headers of an interim response.
            expects_status_line = true;
        } else if expects_status_line {
            match parse_status_line(line)? {
                Some(status) if status.is_final() => return Ok(Some(status)),
                // Skip the headers of an interim response, whatever their form.
                Some(_interim) => expects_status_line = false,
                // The line is incomplete, so it is the last one.
                None => expects_status_line = false,
            }
        }
    }

    if received.len() < MAX_HEAD_BYTES {
        Ok(None)
    } else {
        Err(HttpStatusError::TooLong)
    }
}

/// Parses a status line. Returns `None` if it is incomplete.
fn parse_status_line(line: &[u8]) -> Result<Option<HttpStatus>, HttpStatusError> {
    const VERSION_PREFIX: &[u8] = b"HTTP/1.";

    // A client must treat a higher minor version as the highest that it knows, but httparse refuses
    // it.
    let mut normalized = line.to_vec();
    if let Some([b'2'..=b'9', ..]) = line.strip_prefix(VERSION_PREFIX) {
        normalized[VERSION_PREFIX.len()] = b'1';
    }

    let mut response = Response::new(&mut []);
    response.parse(&normalized).map_err(|_| {
        let start = truncate::byte_prefix(line, MAX_QUOTED_BYTES);
        HttpStatusError::Other(start.escape_ascii().to_string())
    })?;

    let status = response.code.zip(response.reason);
    Ok(status.map(|(code, reason)| HttpStatus {
        code,
        reason: truncate::prefix(reason, MAX_QUOTED_BYTES).to_owned(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_final_status_is_read_once_its_line_is_complete() {
        let read = |text: &str| {
            parse_status(text.as_bytes()).map(|status| status.map(|status| status.to_string()))
        };

        for (head, expected) in [
            ("HTTP/1.1 200 OK\r\n", "200 OK"),
            ("HTTP/1.0 204\n", "204"),
            ("\r\nHTTP/1.2 200 OK\r\n", "200 OK"),
            (
                "HTTP/1.9 103\r\nLink: </a>,\r\n\t</b>\r\n \r\n\r\nHTTP/1.2 100\n\n\
                 HTTP/1.2 200 OK\r\n",
                "200 OK",
            ),
            (
                "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 503 Not yet\r\n",
                "503 Not yet",
            ),
        ] {
            for length in 0..head.len() {
                assert_eq!(read(&head[..length]), Ok(None));
            }
            for rest in ["", "not a header\0", &"A: b\r\n".repeat(MAX_HEAD_BYTES)] {
                assert_eq!(
                    read(&format!("{head}{rest}")),
                    Ok(Some(expected.to_owned()))
                );
            }
        }

        for other in [
            "-ERR unknown command\r\n",
            "HTTP/1.1 2000 OK\r\n",
            "HTTP/1.x 200\r\n",
            "HTTP/2.0 200\r\n",
            "\x15\x01",
        ] {
            assert!(
                read(other).unwrap_err().to_string().contains("not HTTP"),
                "{other}"
            );
        }
        assert_eq!(
            read(&"HTTP/1.1 100 Continue\r\n\r\n".repeat(MAX_HEAD_BYTES)),
            Err(HttpStatusError::TooLong)
        );
    }

    #[test]
    fn tls_and_http2_are_recognized_wherever_their_first_bytes_are_cut() {
        for (reply, protocol) in [
            (&b"\x15\x03"[..], HttpStatusError::Tls),
            (b"\x16\x03", HttpStatusError::Tls),
            (b"\0\0\x06\x04\0\0\0\0\0", HttpStatusError::Http2),
            (b"\0\0\x08\x07\0\0\0\0\0", HttpStatusError::Http2),
        ] {
            for length in 0..reply.len() {
                assert_eq!(parse_status(&reply[..length]), Ok(None));
            }
            assert_eq!(parse_status(reply), Err(protocol));
        }

        assert!(matches!(
            parse_status(&[0; 9]),
            Err(HttpStatusError::Other(_))
        ));
    }
}
