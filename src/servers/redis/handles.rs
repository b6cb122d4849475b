//! The values through which a test uses Redis.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::connection::RedisConnection;
use crate::Peer;
use crate::servers::blocking::run_on_thread;
use crate::servers::error::Error;
use crate::servers::hold::HandleCount;
use crate::servers::launch::stands_for_peer;
use crate::servers::url::DatabaseUrl;

/// A Redis database, from [`Redis::database`](super::Redis::database).
///
/// It belongs to the test that has asked for it, so a helper may drop this value. To use one
/// database in several tests, return it from a [shared function](crate::shared). `Debug` hides the
/// password, but the serialized form has it.
#[derive(Clone, Serialize, Deserialize)]
pub struct RedisDatabase {
    parts: DatabaseUrl,
    url: String,
    hold: HandleCount,
    /// The server of a plain test outlives that test if a static has its peer.
    #[serde(skip)]
    _peer: Option<Peer>,
}

impl RedisDatabase {
    pub(super) fn new(parts: DatabaseUrl, hold: HandleCount, peer: Option<Peer>) -> Self {
        Self {
            url: parts.to_string_with_password(),
            parts,
            hold,
            _peer: peer,
        }
    }

    /// Returns the URL for a client, such as `redis://127.0.0.1:20000/0`. It includes the
    /// server's [password](super::Redis#who-can-reach-it), if there is one.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the host of the server.
    pub fn host(&self) -> &str {
        &self.parts.host
    }

    /// Returns the port of the server.
    pub fn port(&self) -> u16 {
        self.parts.port()
    }

    /// Returns the number of the database. A client that does not use the URL must select it.
    pub fn number(&self) -> u16 {
        self.parts.database.parse().unwrap_or_default()
    }

    /// Sends one command on a new connection, and returns the values of the reply, one on each
    /// line. Nil is empty.
    ///
    /// # Errors
    /// Fails if the server cannot be reached, replies with an error, or is silent for a minute.
    pub async fn command<S: AsRef<str>>(&self, words: impl AsRef<[S]>) -> Result<String, Error> {
        let url = self.parts.clone();
        let words: Vec<String> = words
            .as_ref()
            .iter()
            .map(|word| word.as_ref().to_owned())
            .collect();
        run_on_thread(move || {
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            RedisConnection::open(&url)?.command(&words)
        })
        .await
    }
}

impl fmt::Debug for RedisDatabase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RedisDatabase({})", self.parts)
    }
}

/// A Redis server that ends with its test, from [`Redis::start`](super::Redis::start). It has all
/// methods of [`Peer`].
#[derive(Clone, Debug)]
pub struct RedisServer {
    peer: Peer,
    database: RedisDatabase,
}

stands_for_peer!(RedisServer);

impl RedisServer {
    pub(super) fn new(peer: Peer, parts: DatabaseUrl) -> Self {
        Self {
            peer,
            database: RedisDatabase::new(parts, HandleCount::default(), None),
        }
    }

    /// Returns the URL of database 0. A restart does not change it.
    pub fn url(&self) -> &str {
        self.database.url()
    }

    /// Sends one command, as [`RedisDatabase::command`] does.
    ///
    /// # Errors
    /// Fails if the server cannot be reached, replies with an error, or is silent for a minute.
    pub async fn command<S: AsRef<str>>(&self, words: impl AsRef<[S]>) -> Result<String, Error> {
        self.database.command(words).await
    }
}
