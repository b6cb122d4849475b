//! A blocking connection to Redis. A lease must stay connected, and end with its process, so
//! `redis-cli` does not do.

use std::io::{self, BufReader, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::reply::{RedisReply, read_reply};
use crate::servers::error::{ErrorKind, Result};
use crate::servers::url::DatabaseUrl;

const IO_TIME_LIMIT: Duration = Duration::from_secs(60);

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
        self.request(words)?.map_err(|why| {
            ErrorKind::Statement.error(format!("Redis refused `{}`: {why}", words[0]))
        })
    }

    /// Runs the commands in one transaction, and returns the values of all replies. Returns `None`
    /// if a watched key has changed. Do not use the connection after an error.
    pub(super) fn transaction(&mut self, commands: &[&[&str]]) -> Result<Option<String>> {
        // Each reply is checked at once: if `MULTI` is forbidden, the commands must not run alone.
        self.command(&["MULTI"])?;
        for words in commands {
            self.command(words)?;
        }
        let replies = self.command(&["EXEC"])?;
        Ok(Some(replies).filter(|replies| !replies.is_empty()))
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
