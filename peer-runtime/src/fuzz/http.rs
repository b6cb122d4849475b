//! Fuzzes the response parser and the URL parser of `Ready::Http`.

use crate::options::ReadyUrl;
use crate::readiness::http_response::{HttpStatusError, MAX_HEAD_BYTES, parse_status};

/// Checks two properties. Once a response has yielded a status or an error, further bytes never
/// change that result. A URL is either rejected or yields one well-formed request.
///
/// Returns whether the input is a response with a status.
pub fn http(input: &[u8]) -> bool {
    if let Ok(request) = ReadyUrl::new(&String::from_utf8_lossy(input)).request {
        let mut headers = [httparse::EMPTY_HEADER; 5];
        let parsed = httparse::Request::new(&mut headers).parse(request.text.as_bytes());
        assert_eq!(parsed, Ok(httparse::Status::Complete(request.text.len())));
    }

    let whole = parse_status(input);
    match parse_status(&input[..input.len() / 2]) {
        Ok(None) => assert!(input.len() / 2 < MAX_HEAD_BYTES),
        Ok(status) => assert_eq!(whole, Ok(status)),
        // The quoted start of the reply may grow.
        Err(HttpStatusError::Other(_)) => assert!(matches!(whole, Err(HttpStatusError::Other(_)))),
        Err(error) => assert_eq!(whole, Err(error)),
    }
    matches!(whole, Ok(Some(_)))
}

#[cfg(test)]
pub(super) fn seeds() -> Vec<Vec<u8>> {
    SEEDS.map(Vec::from).into()
}

#[cfg(test)]
const SEEDS: [&str; 7] = [
    "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
    "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.0 503\n\n",
    "-ERR unknown command 'GET'\r\n",
    "http://me:p%40ss@[::1]:8080/a b?c#d",
    "HTTP/1.2 103\r\nLink: </a>,\r\n </b>\r\n\r\nHTTP/1.2 200 OK\r\n",
    "\x15\x03\x03\0\x02\x02\x32",
    "\0\0\x06\x04\0\0\0\0\0\0\x05\0\0\x40\0",
];
