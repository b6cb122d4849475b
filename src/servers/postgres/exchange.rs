//! One request and its reply between two processes of a run, over a Unix socket in a private
//! directory.
//!
//! Each message is a text that ends with a NUL byte. A reply begins with `+`, with `!` if the
//! connection to the server has failed, or with `-` for any other error.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use crate::servers::error::{ErrorKind, Result};

type SocketReply = Result<String>;

/// Sends `request`, and waits for the reply.
pub(super) fn send_request(
    stream: &UnixStream,
    request: &str,
    limit: Option<Duration>,
) -> io::Result<SocketReply> {
    stream.set_read_timeout(limit)?;
    send_message(stream, request)?;
    match receive_message(stream)?.split_at_checked(1) {
        Some(("+", result)) => Ok(Ok(result.to_owned())),
        Some(("!", text)) => Ok(Err(ErrorKind::Connection.error(text))),
        Some(("-", text)) => Ok(Err(ErrorKind::Other.error(text))),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

pub(super) fn send_reply(stream: &UnixStream, reply: SocketReply) -> io::Result<()> {
    match reply {
        Ok(result) => send_message(stream, &format!("+{result}")),
        Err(error) if error.kind() == ErrorKind::Connection => {
            send_message(stream, &format!("!{error}"))
        }
        Err(error) => send_message(stream, &format!("-{error}")),
    }
}

pub(super) fn receive_message(stream: &UnixStream) -> io::Result<String> {
    let mut bytes = Vec::new();
    BufReader::new(stream).read_until(0, &mut bytes)?;
    if bytes.pop() != Some(0) {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    String::from_utf8(bytes).map_err(io::Error::other)
}

fn send_message(mut stream: &UnixStream, text: &str) -> io::Result<()> {
    let message = text.replace('\0', r"\0") + "\0";
    stream.write_all(message.as_bytes())
}
