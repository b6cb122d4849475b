//! The server that `PEER_REDIS_URL` names.

use std::net::SocketAddr;

use super::connection::RedisConnection;
use super::marker::lease_name;
use super::scripts::may_use_markers;
use crate::servers::blocking::run_on_thread;
use crate::servers::error::{ErrorKind, Result};
use crate::servers::url::DatabaseUrl;
use crate::servers::versions::{Versions, parse_major_version};

pub(super) const URL_VARIABLE: &str = "PEER_REDIS_URL";

#[derive(Clone)]
pub(super) struct ExistingServer {
    url: DatabaseUrl,
    /// Unlike the URL, it is usually the same for each name of the host.
    pub(super) address: SocketAddr,
    /// The databases that tests may lease, in the order in which they try them.
    pub(super) databases: Vec<u16>,
    /// Whether the user of the URL may keep [markers](super::marker).
    pub(super) uses_markers: bool,
    /// The name of the server's command-line client.
    client_program: &'static str,
}

impl ExistingServer {
    /// Checks the version of the server, and counts its databases.
    pub(super) async fn examine(url: DatabaseUrl, versions: Versions) -> Result<Self> {
        let url_database = match url.database.trim_matches('/') {
            "" => 0,
            number => number.parse().map_err(|_| {
                ErrorKind::InvalidInput.error(format!(
                    "cannot use `{URL_VARIABLE}`: its database is not a number"
                ))
            })?,
        };

        run_on_thread(move || {
            let mut connection = RedisConnection::open(&url.with_database("0"))?;
            let info = connection.command(&["INFO", "server"])?;
            versions.check(URL_VARIABLE, major_version_in_info(&info))?;

            let address = connection.address().map_err(|error| {
                ErrorKind::Connection.io_error(format!("cannot connect to {url}"), error)
            })?;
            let databases = (1..=find_highest_database(&mut connection)?)
                .rev()
                .filter(|number| *number != url_database)
                .collect();
            let client_program = if info.contains("valkey_version:") {
                "valkey-cli"
            } else {
                "redis-cli"
            };
            Ok(Self {
                url,
                address,
                databases,
                uses_markers: may_use_markers(&mut connection)?,
                client_program,
            })
        })
        .await
    }

    pub(super) fn database_url(&self, number: u16) -> DatabaseUrl {
        self.url.with_database(&number.to_string())
    }

    pub(super) fn connect(&self, number: u16) -> Result<RedisConnection> {
        RedisConnection::open(&self.database_url(number))
    }

    /// Returns the shell command that empties a database and removes its marker, unless a test has
    /// subscribed to its lease.
    ///
    /// It is one script, because `redis-cli -n` sends its command to database 0 after a failed
    /// `AUTH` or `SELECT`.
    pub(super) fn command_to_free(&self, number: u16) -> String {
        let host = quote_for_shell(&self.url.host);
        let mut client = format!("{} -h {host} -p {}", self.client_program, self.url.port());
        if !self.url.password.is_empty() {
            if !self.url.user.is_empty() {
                client += &format!(" --user {}", quote_for_shell(&self.url.user));
            }
            client += " --askpass";
        }

        let name = lease_name(number);
        let mut script = format!(
            "local r = redis.call; \
             if r('PUBSUB','NUMSUB','{name}')[2] > 0 then return 'in use' end; \
             r('SELECT',{number}); r('FLUSHDB'); "
        );
        if self.uses_markers {
            script += &format!("r('SELECT',0); r('DEL','{name}'); ");
        }
        format!("{client} EVAL \"{script}return 'OK'\" 0")
    }
}

/// How often the server has run the commands that affect other databases than the selected one.
#[derive(Clone, Copy)]
pub(super) struct CommandCounts {
    pub(super) flushall: u64,
    pub(super) swapdb: u64,
}

impl CommandCounts {
    pub(super) fn read(connection: &mut RedisConnection) -> Result<Self> {
        let statistics = connection.command(&["INFO", "commandstats"])?;
        let calls = |command: &str| {
            let (_, rest) = statistics.split_once(&format!("cmdstat_{command}:calls="))?;
            rest.split(',').next()?.parse().ok()
        };
        Ok(Self {
            flushall: calls("flushall").unwrap_or(0),
            swapdb: calls("swapdb").unwrap_or(0),
        })
    }
}

/// A binary search, because many servers forbid `CONFIG GET`.
fn find_highest_database(connection: &mut RedisConnection) -> Result<u16> {
    let mut highest = 0_u16;
    for bit in (0..u16::BITS).rev() {
        let number = highest | (1 << bit);
        let exists = connection.is_accepted(&["SELECT", &number.to_string()])?;
        if exists {
            highest = number;
        }
    }
    // Until the server has noticed the end of this connection, it would count as a client.
    connection.command(&["SELECT", "0"])?;
    Ok(highest)
}

/// Valkey also reports the version of Redis that it is compatible with.
fn major_version_in_info(info: &str) -> u32 {
    ["valkey_version:", "redis_version:"]
        .iter()
        .find_map(|key| parse_major_version(info.split_once(key)?.1))
        .unwrap_or_default()
}

fn quote_for_shell(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
    if word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}
