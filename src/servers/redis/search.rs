//! Finds a numbered database of an existing server that a test can have.
//!
//! A test holds database N if it has found itself the only subscriber of the channel
//! `peer:lease:N`. Of two rivals, at least the later one sees both, and withdraws. A subscription
//! ends with its process, and is exempt from the server's idle time-out.
//!
//! The holder also keeps the current time in the key `peer:lease:N` of database 0. After a kill,
//! that key tells until when the keys of database N were those of a test.

use super::connection::Connection;
use crate::servers::error::{ErrorKind, Result};
use crate::servers::url::Url;
use crate::servers::versions::{Versions, major};

pub(super) const URL: &str = "PEER_REDIS_URL";

/// Returns 1 if no key has been used for `ARGV[1]` seconds. A script can handle binary keys.
const ALL_IDLE: &str = "
if redis.call('DBSIZE') > 100000 then return 0 end
for _, key in ipairs(redis.call('KEYS', '*')) do
    if redis.call('OBJECT', 'IDLETIME', key) < tonumber(ARGV[1]) then return 0 end
end
return 1";

/// Covers the interval of the holder's updates, and the rounding of idle times, in seconds.
const TOLERANCE: u64 = 2;

/// The name of the channel and of the key of a lease.
pub(super) fn lease_name(number: &str) -> String {
    format!("peer:lease:{number}")
}

/// Returns the server's time, in seconds.
pub(super) fn time(connection: &mut Connection) -> Result<u64> {
    let reply = connection.command(&["TIME"])?;
    let seconds = reply.lines().next().and_then(|it| it.parse().ok());
    seconds.ok_or_else(|| ErrorKind::Statement.error("`TIME` returns no number"))
}

pub(super) enum Found {
    Free(String),
    /// No database is free now. Only their clients keep these from being free.
    Busy {
        with_clients: Vec<String>,
    },
}

enum State {
    Free,
    Leased,
    HasClients,
    HasKeys,
}

/// Both connections are on database 0.
pub(super) struct Search {
    pub(super) asker: Connection,
    /// After a successful search, it holds the lease.
    pub(super) subscriber: Connection,
}

impl Search {
    pub(super) fn open(server: &Url, versions: Versions) -> Result<Self> {
        let first = server.with_database("0");
        let mut asker = Connection::open(&first)?;
        versions.check(URL, version(&asker.command(&["INFO", "server"])?))?;
        let subscriber = Connection::open(&first)?;
        Ok(Self { asker, subscriber })
    }

    /// Looks at all databases but 0 and `spared`.
    pub(super) fn find(&mut self, spared: u16) -> Result<Found> {
        let highest = self.highest_number()?;
        let mut has_leases = false;
        let mut with_clients = Vec::new();
        for number in (1..=highest).rev().filter(|number| *number != spared) {
            let number = number.to_string();
            let channel = lease_name(&number);
            self.subscriber.command(&["SUBSCRIBE", &channel])?;
            match self.examine(&number)? {
                State::Free => return Ok(Found::Free(number)),
                State::Leased => has_leases = true,
                State::HasClients => with_clients.push(number),
                State::HasKeys => {}
            }
            self.subscriber.command(&["UNSUBSCRIBE", &channel])?;
        }

        if has_leases || !with_clients.is_empty() {
            return Ok(Found::Busy { with_clients });
        }
        let text = format!(
            "the server of `{URL}` has no empty database, apart from 0 and that of the URL"
        );
        let help = "run `redis-cli -n N FLUSHDB` for a database that you do not need, or raise the \
                    server's setting `databases`";
        Err(ErrorKind::Database.error(text).help(help))
    }

    /// A binary search, because many servers forbid `CONFIG GET`.
    fn highest_number(&mut self) -> Result<u16> {
        let mut highest = 0_u16;
        for bit in (0..u16::BITS).rev() {
            let number = highest | (1 << bit);
            if self
                .asker
                .request(&["SELECT", &number.to_string()])?
                .is_ok()
            {
                highest = number;
            }
        }
        self.asker.command(&["SELECT", "0"])?;
        Ok(highest)
    }

    fn examine(&mut self, number: &str) -> Result<State> {
        let subscribers = self
            .asker
            .command(&["PUBSUB", "NUMSUB", &lease_name(number)])?;
        if !subscribers.ends_with("\n1") {
            return Ok(State::Leased);
        }

        let clients = self.asker.command(&["CLIENT", "LIST"])?;
        let has_keys = self.command_in(number, &["DBSIZE"])? != "0";
        // If the server forbids a command of that check, the keys stay.
        if has_keys && !self.is_abandoned(number).unwrap_or(false) {
            return Ok(State::HasKeys);
        }
        if clients.contains(&format!(" db={number} ")) {
            return Ok(State::HasClients);
        }
        if has_keys {
            self.command_in(number, &["FLUSHDB"])?;
        }
        Ok(State::Free)
    }

    /// Whether a killed test has left the database, and nobody has used its keys since.
    fn is_abandoned(&mut self, number: &str) -> Result<bool> {
        let held_until = self.asker.command(&["GET", &lease_name(number)])?;
        let Ok(held_until) = held_until.parse::<u64>() else {
            return Ok(false);
        };
        let age = time(&mut self.asker)?.saturating_sub(held_until);
        let least_idle = age.saturating_sub(TOLERANCE).to_string();
        let is_abandoned = self.command_in(number, &["EVAL", ALL_IDLE, "0", &least_idle])? == "1";
        if !is_abandoned {
            // The database is no longer ours.
            self.asker.command(&["DEL", &lease_name(number)])?;
        }
        Ok(is_abandoned)
    }

    fn command_in(&mut self, number: &str, words: &[&str]) -> Result<String> {
        self.asker.command(&["SELECT", number])?;
        let reply = self.asker.command(words);
        self.asker.command(&["SELECT", "0"])?;
        reply
    }
}

/// Valkey also reports the version of Redis that it is compatible with.
fn version(info: &str) -> u32 {
    ["valkey_version:", "redis_version:"]
        .iter()
        .find_map(|key| major(info.split_once(key)?.1))
        .unwrap_or_default()
}
