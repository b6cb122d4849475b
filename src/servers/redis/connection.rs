//! A blocking connection to Redis. A lease must stay connected, and end with its process, so
//! `redis-cli` does not do.

use std::io::{self, BufReader, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::reply::{RedisReply, read_reply};
use crate::servers::error::{Error, ErrorKind, Result};
use crate::servers::url::DatabaseUrl;

const IO_TIME_LIMIT: Duration = Duration::from_secs(60);

#[derive(PartialEq, Eq)]
pub(super) enum ConnectionState {
    Ready,
    /// The server runs a slow script, or loads its data.
    ServerBusy,
    Lost,
}

pub(super) struct RedisConnection(BufReader<TcpStream>);

impl RedisConnection {
    /// Connects, logs in, and selects the URL's database.
    pub(super) fn open(url: &DatabaseUrl) -> Result<Self> {
        let stream = connect_to_any_address(url).map_err(|error| {
            ErrorKind::Connection.io_error(format!("cannot connect to {url}"), error)
        })?;
        let mut connection = Self(BufReader::new(stream));
        if !url.password.is_empty() {
            connection.log_in(url)?;
        }
        if url.database != "0" {
            connection.command(&["SELECT", &url.database])?;
        }
        Ok(connection)
    }

    fn log_in(&mut self, url: &DatabaseUrl) -> Result {
        let mut words = vec!["AUTH", &url.user, &url.password];
        words.retain(|word| !word.is_empty());
        if let Err(why) = self.request(&words)? {
            // The error for an unknown command quotes its arguments.
            let why = why.replace(&url.password, "***");
            return Err(ErrorKind::Connection.error(format!("cannot log in to {url}: {why}")));
        }
        Ok(())
    }

    /// Like [`request`](Self::request), but the server's error is an error, too.
    pub(super) fn command(&mut self, words: &[&str]) -> Result<String> {
        self.request(words)?
            .map_err(|why| refused_command(words[0], &why))
    }

    /// Whether the server runs the command. Fails if it is too busy to tell.
    pub(super) fn is_accepted(&mut self, words: &[&str]) -> Result<bool> {
        match self.request(words)? {
            Err(why) if is_temporary_refusal(&why) => Err(refused_command(words[0], &why)),
            reply => Ok(reply.is_ok()),
        }
    }

    /// Only an I/O error counts as a loss. The server's error arrives on a working connection.
    pub(super) fn ping(&mut self) -> ConnectionState {
        match self.request(&["PING"]) {
            Err(_) => ConnectionState::Lost,
            Ok(Err(why)) if is_temporary_refusal(&why) => ConnectionState::ServerBusy,
            Ok(_) => ConnectionState::Ready,
        }
    }

    /// Whether the database `number` has keys. Selects database 0 afterwards.
    pub(super) fn has_keys(&mut self, number: u16) -> Result<bool> {
        self.command(&["SELECT", &number.to_string()])?;
        let count = self.command(&["DBSIZE"])?;
        self.command(&["SELECT", "0"])?;
        Ok(count != "0")
    }

    /// Returns the address of the server.
    pub(super) fn address(&self) -> io::Result<SocketAddr> {
        self.0.get_ref().peer_addr()
    }

    pub(super) fn request(&mut self, words: &[&str]) -> Result<RedisReply> {
        let Some(name) = words.first() else {
            return Err(ErrorKind::InvalidInput.error("the command is empty"));
        };
        let mut request = format!("*{}\r\n", words.len());
        for word in words {
            request += &format!("${}\r\n{word}\r\n", word.len());
        }

        let lost =
            |error| ErrorKind::Connection.io_error(format!("Redis did not answer `{name}`"), error);
        self.0
            .get_mut()
            .write_all(request.as_bytes())
            .map_err(lost)?;
        read_reply(&mut self.0).map_err(lost)
    }
}

pub(super) fn refused_command(name: &str, why: &str) -> Error {
    ErrorKind::Statement.error(format!("Redis refused `{name}`: {why}"))
}

/// In the error of a script, the word is not always the first one.
pub(super) fn is_out_of_memory(why: &str) -> bool {
    why.contains("OOM ")
}

fn is_temporary_refusal(why: &str) -> bool {
    why.starts_with("BUSY ") || why.starts_with("LOADING ")
}

fn connect_to_any_address(url: &DatabaseUrl) -> io::Result<TcpStream> {
    let mut last_error = io::ErrorKind::AddrNotAvailable.into();
    for address in (url.host.as_str(), url.port()).to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, IO_TIME_LIMIT) {
            Ok(stream) => {
                stream.set_read_timeout(Some(IO_TIME_LIMIT))?;
                stream.set_write_timeout(Some(IO_TIME_LIMIT))?;
                return Ok(stream);
            }
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}
