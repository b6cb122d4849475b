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

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HttpStatus {
    pub(crate) code: u16,
    reason: String,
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
/// bytes.
pub(crate) fn parse_status(received: &[u8]) -> Result<Option<HttpStatus>, HttpStatusError> {
    match received {
        // A record with an alert or a handshake message.
        [0x15 | 0x16, 3, ..] => return Err(HttpStatusError::Tls),
        // A SETTINGS or GOAWAY frame, without flags and for stream 0.
        [0, _, _, 4 | 7, 0, 0, 0, 0, 0, ..] => return Err(HttpStatusError::Http2),
        [0x15 | 0x16] => return Ok(None),
        [0, ..] if received.len() < HTTP2_FRAME_HEADER_BYTES => return Ok(None),
        _ => {}
    }
    let mut lines =
        received[..received.len().min(MAX_HEAD_BYTES)].split_inclusive(|byte| *byte == b'\n');
    let is_empty = |line: &[u8]| matches!(line, b"\n" | b"\r\n");
    while let Some(line) = lines.find(|line| !is_empty(line)) {
        match parse_status_line(line)? {
            Some(status) if status.code >= 200 || status.code == SWITCHING_PROTOCOLS => {
                return Ok(Some(status));
            }
            // Skip the headers of an interim response, whatever their form.
            _ => drop(lines.find(|line| is_empty(line))),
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
    let mut known = line.to_vec();
    // A client must treat a higher minor version as the highest that it knows, but httparse refuses
    // it.
    if let [
        b'H',
        b'T',
        b'T',
        b'P',
        b'/',
        b'1',
        b'.',
        minor @ b'2'..=b'9',
        ..,
    ] = &mut known[..]
    {
        *minor = b'1';
    }
    let mut response = Response::new(&mut []);
    response.parse(&known).map_err(|_| {
        HttpStatusError::Other(
            truncate::byte_prefix(line, MAX_QUOTED_BYTES)
                .escape_ascii()
                .to_string(),
        )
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
            (0..head.len()).for_each(|length| assert_eq!(read(&head[..length]), Ok(None)));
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
            (0..reply.len())
                .for_each(|length| assert_eq!(parse_status(&reply[..length]), Ok(None)));
            assert_eq!(parse_status(reply), Err(protocol));
        }
        assert!(matches!(
            parse_status(&[0; 9]),
            Err(HttpStatusError::Other(_))
        ));
    }
}
