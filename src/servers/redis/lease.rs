//! Leases a numbered database of an existing server.
//!
//! A test holds database N if it has found itself the only subscriber of the channel
//! `peer:lease:N`. Of two rivals, at least the later one sees both, and withdraws. A subscription
//! needs no key, ends with its process, and is exempt from the server's idle time-out.

use std::time::Duration;

use super::connection::Connection;
use crate::servers::blocking::unblocked;
use crate::servers::error::{Error, Result};
use crate::servers::hold::Hold;
use crate::servers::url::Url;
use crate::servers::versions::{Versions, major};

pub(super) const URL: &str = "PEER_REDIS_URL";

pub(super) struct Lease {
    url: Url,
    subscriber: Connection,
}

impl Lease {
    /// Waits for a database, which is flushed and released when the caller's test ends.
    pub(super) async fn for_test(server: Url, versions: Versions) -> Result<(Url, Hold)> {
        let look = || {
            let server = server.clone();
            async move {
                let taken = unblocked(move || Self::take(&server, versions))
                    .await
                    .transpose();
                // In a tuple, an error ends the wait.
                taken
                    .map(|taken| (taken,))
                    .ok_or(format!("all empty databases of `{URL}` are in use"))
            }
        };
        let lease = crate::eventually(Duration::from_secs(600), look).await?.0?;
        let (url, hold) = (lease.url.clone(), Hold::default());
        crate::comment(format!("database: {url}"));
        let (last, headline) = (hold.clone(), format!("the keys of {url} stay"));
        crate::at_end(move |_| {
            lease
                .end(last)
                .unwrap_or_else(|error| error.below(headline).print())
        });
        Ok((url, hold))
    }

    /// Returns `None` if a database may become free.
    fn take(server: &Url, versions: Versions) -> Result<Option<Self>> {
        let Ok(own) = format!("0{}", server.database.trim_matches('/')).parse::<u16>() else {
            return Err(Error::new(format!(
                "cannot use `{URL}`: its database is not a number"
            )));
        };
        let first = server.with_database("0");
        let (mut asker, mut subscriber) = (Connection::open(&first)?, Connection::open(&first)?);
        versions.check(URL, version(&asker.command(&["INFO", "server"])?))?;
        // A binary search, because many servers forbid `CONFIG GET`.
        let mut highest = 0_u16;
        for bit in (0..16_u16).rev() {
            let number = highest | (1 << bit);
            if asker.request(&["SELECT", &number.to_string()])?.is_ok() {
                highest = number;
            }
        }
        asker.command(&["SELECT", "0"])?;
        let mut may_become_free = false;
        for number in (1..=highest).rev() {
            if number == own {
                continue;
            }
            let number = number.to_string();
            let channel = format!("peer:lease:{number}");
            subscriber.command(&["SUBSCRIBE", &channel])?;
            if asker
                .command(&["PUBSUB", "NUMSUB", &channel])?
                .ends_with("\n1")
            {
                let has_clients = asker
                    .command(&["CLIENT", "LIST"])?
                    .contains(&format!(" db={number} "));
                asker.command(&["SELECT", &number])?;
                let is_empty = asker.command(&["DBSIZE"])? == "0";
                asker.command(&["SELECT", "0"])?;
                if is_empty && !has_clients {
                    return Ok(Some(Self {
                        url: server.with_database(&number),
                        subscriber,
                    }));
                }
                may_become_free |= is_empty;
            } else {
                may_become_free = true;
            }
            subscriber.command(&["UNSUBSCRIBE", &channel])?;
        }
        if may_become_free {
            return Ok(None);
        }
        Err(Error::new(format!(
            "the server of `{URL}` has no empty database, apart from 0 and that of the URL\n\
             help: flush the databases that killed tests have left, or raise the server's setting \
             `databases`"
        )))
    }

    fn end(mut self, hold: Hold) -> Result {
        if let Err(error) = hold.release() {
            // The lease lasts until the process exits.
            std::mem::forget(self.subscriber);
            return Err(error);
        }
        let mut connection = Connection::open(&self.url)?;
        // If the subscription has ended, the database may belong to another test.
        self.subscriber.command(&["PING"])?;
        connection.command(&["FLUSHDB"]).map(drop)
    }
}

/// Valkey also reports the version of Redis that it is compatible with.
fn version(info: &str) -> u32 {
    ["valkey_version:", "redis_version:"]
        .iter()
        .find_map(|key| major(info.split_once(key)?.1))
        .unwrap_or_default()
}
