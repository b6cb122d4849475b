//! The status of an HTTP response.

use std::fmt;

use httparse::{EMPTY_HEADER, Response};
use peer_base::util::truncate;

/// The maximum number of bytes up to the end of the final status line, including interim responses.
pub(crate) const LIMIT: usize = 64 << 10;

/// The maximum number of headers in an interim response.
const HEADERS: usize = 100;

/// How many bytes of the server's response are quoted in an error.
const QUOTED: usize = 80;

const SWITCHING_PROTOCOLS: u16 = 101;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) code: u16,
    reason: String,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{} {}", self.code, self.reason).trim_end())
    }
}

/// Reads the final status from the first bytes of a response. Returns `None` if it needs more bytes.
pub(crate) fn status(received: &[u8]) -> Result<Option<Status>, String> {
    let mut rest = &received[..received.len().min(LIMIT)];
    loop {
        let mut headers = [EMPTY_HEADER; HEADERS];
        let mut response = Response::new(&mut headers);
        let parsed = response.parse(rest);
        // The reason phrase is available as soon as the status line is complete. The headers after a final status are
        // not needed.
        match (response.code.zip(response.reason), parsed) {
            (Some((code, reason)), _) if code >= 200 || code == SWITCHING_PROTOCOLS => {
                return Ok(Some(Status { code, reason: truncate::start(reason, QUOTED).to_owned() }));
            }
            (_, Ok(httparse::Status::Complete(length))) => rest = &rest[length..],
            (_, Ok(httparse::Status::Partial)) if received.len() < LIMIT => return Ok(None),
            (_, Ok(httparse::Status::Partial)) => {
                return Err(format!("the first {LIMIT} bytes of the response contain no status"));
            }
            (_, Err(_)) => {
                let start = rest[..rest.len().min(QUOTED)].escape_ascii();
                return Err(format!("the response is not HTTP/1: \"{start}\""));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_final_status_is_read_once_its_line_is_complete() {
        let read = |text: &str| status(text.as_bytes()).map(|status| status.map(|status| status.to_string()));
        for (head, expected) in [
            ("HTTP/1.1 200 OK\r\n", "200 OK"),
            ("HTTP/1.0 204\n", "204"),
            ("HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 503 Not yet\r\n", "503 Not yet"),
        ] {
            (0..head.len()).for_each(|length| assert_eq!(read(&head[..length]), Ok(None)));
            for rest in ["", "not a header\0", &"A: b\r\n".repeat(LIMIT)] {
                assert_eq!(read(&format!("{head}{rest}")), Ok(Some(expected.to_owned())));
            }
        }
        for other in ["-ERR unknown command\r\n", "HTTP/1.1 2000 OK\r\n", "\x15\x03\x01"] {
            assert!(read(other).unwrap_err().contains("not HTTP"), "{other}");
        }
        assert!(read(&"HTTP/1.1 100 Continue\r\n\r\n".repeat(LIMIT)).unwrap_err().contains("no status"));
    }
}
