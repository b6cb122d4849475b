//! A blocking connection to Redis. A lease must stay connected, and end with its process, so
//! `redis-cli` does not do.

use std::io::{self, BufReader, ErrorKind, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::reply::{Reply, read_reply};
use crate::servers::error::{Error, Result};
use crate::servers::url::Url;

const LIMIT: Duration = Duration::from_secs(60);

pub(super) struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Connects, logs in, and selects the URL's database.
    pub(super) fn open(url: &Url) -> Result<Self> {
        let stream = connect(url)
            .map_err(|error| Error::new(format!("cannot connect to {url}: {error}")))?;
        let mut connection = Self(BufReader::new(stream));
        if !url.password.is_empty() {
            let mut login = vec!["AUTH", &url.user, &url.password];
            login.retain(|word| !word.is_empty());
            // The error for an unknown command quotes its arguments.
            let refused = |why: String| {
                Error::new(format!(
                    "cannot log in to {url}: {}",
                    why.replace(&url.password, "***")
                ))
            };
            connection.request(&login)?.map_err(refused)?;
        }
        if url.database != "0" {
            connection.command(&["SELECT", &url.database])?;
        }
        Ok(connection)
    }

    pub(super) fn command(&mut self, words: &[&str]) -> Result<String> {
        self.request(words)?
            .map_err(|why| Error::new(format!("Redis refused `{}`: {why}", words[0])))
    }

    pub(super) fn request(&mut self, words: &[&str]) -> Result<Reply> {
        let name = words
            .first()
            .ok_or_else(|| Error::new("the command is empty"))?;
        let mut request = format!("*{}\r\n", words.len());
        request.extend(
            words
                .iter()
                .map(|word| format!("${}\r\n{word}\r\n", word.len())),
        );
        let reply = self
            .0
            .get_mut()
            .write_all(request.as_bytes())
            .and_then(|()| read_reply(&mut self.0));
        reply.map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => {
                Error::new(format!("Redis did not answer `{name}` within {LIMIT:?}"))
            }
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
