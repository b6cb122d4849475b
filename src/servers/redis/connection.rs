//! A blocking connection to Redis. A lease must stay connected, and end with its process, so `redis-cli` does not do.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use crate::servers::error::{Error, Result};
use crate::servers::url::Url;

const LIMIT: Duration = Duration::from_secs(60);

/// The values of a reply, one on each line, or the server's error.
type Reply = std::result::Result<String, String>;

pub(super) struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Connects, logs in, and selects the URL's database.
    pub(super) fn open(url: &Url) -> Result<Self> {
        let stream = connect(url).map_err(|error| Error::new(format!("cannot connect to {url}: {error}")))?;
        let mut connection = Self(BufReader::new(stream));
        if !url.password.is_empty() {
            let mut login = vec!["AUTH", &url.user, &url.password];
            login.retain(|word| !word.is_empty());
            // The error for an unknown command quotes its arguments.
            let refused =
                |why: String| Error::new(format!("cannot log in to {url}: {}", why.replace(&url.password, "***")));
            connection.request(&login)?.map_err(refused)?;
        }
        if url.database != "0" {
            connection.command(&["SELECT", &url.database])?;
        }
        Ok(connection)
    }

    pub(super) fn command(&mut self, words: &[&str]) -> Result<String> {
        self.request(words)?.map_err(|why| Error::new(format!("Redis refused `{}`: {why}", words[0])))
    }

    pub(super) fn request(&mut self, words: &[&str]) -> Result<Reply> {
        let name = words.first().ok_or_else(|| Error::new("the command is empty"))?;
        let mut request = format!("*{}\r\n", words.len());
        request.extend(words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
        let reply = self.0.get_mut().write_all(request.as_bytes()).and_then(|()| read_reply(&mut self.0));
        reply.map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => Error::new(format!("Redis did not answer `{name}` within {LIMIT:?}")),
            _ => Error::new(format!("Redis did not answer `{name}`: {error}")),
        })
    }
}

fn connect(url: &Url) -> io::Result<TcpStream> {
    let mut stream = Err(ErrorKind::AddrNotAvailable.into());
    for address in (url.host.as_str(), url.port).to_socket_addrs()? {
        stream = stream.or_else(|_: io::Error| TcpStream::connect_timeout(&address, LIMIT));
    }
    let stream = stream?;
    stream.set_read_timeout(Some(LIMIT))?;
    stream.set_write_timeout(Some(LIMIT))?;
    Ok(stream)
}

/// Reads one reply of RESP 2, and flattens its arrays.
fn read_reply(input: &mut dyn BufRead) -> io::Result<Reply> {
    let (mut values, mut missing, mut is_error) = (Vec::new(), 1_u64, false);
    while missing > 0 {
        missing -= 1;
        let mut line = String::new();
        input.take(1 << 16).read_line(&mut line)?;
        let line = line.strip_suffix("\r\n").ok_or(ErrorKind::UnexpectedEof)?;
        let (kind, rest) = line.split_at_checked(1).ok_or(ErrorKind::InvalidData)?;
        is_error |= kind == "-";
        match (kind, rest.parse::<u32>().map(u64::from)) {
            ("+" | "-" | ":", _) => values.push(rest.to_owned()),
            ("$" | "*", _) if rest == "-1" => values.push(String::new()),
            ("*", Ok(length)) => missing = missing.saturating_add(length),
            ("$", Ok(length)) => {
                let mut bytes = Vec::new();
                input.take(length).read_to_end(&mut bytes)?;
                input.read_exact(&mut [0; 2])?;
                values.push(String::from_utf8_lossy(&bytes).into_owned());
            }
            _ => return Err(ErrorKind::InvalidData.into()),
        }
    }
    Ok(if is_error { Err(values.join("\n")) } else { Ok(values.join("\n")) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_reply_counts() {
        let reply = b"*3\r\n:1\r\n*2\r\n$-1\r\n+OK\r\n$3\r\na\r\n\r\n";
        assert_eq!(read_reply(&mut &reply[..]).unwrap().unwrap(), "1\n\nOK\na\r\n");
        assert!((0..reply.len()).all(|end| read_reply(&mut &reply[..end]).is_err()));
        assert_eq!(read_reply(&mut &b"-ERR no\r\n"[..]).unwrap().unwrap_err(), "ERR no");
        assert!(read_reply(&mut &b"HTTP/1.1 400\r\n"[..]).is_err());
    }
}
