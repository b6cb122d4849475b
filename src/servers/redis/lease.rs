//! Holds a numbered database of an existing server, and flushes it if the lease has never broken.
//!
//! A lease has three parts, and another run respects each of them:
//!
//! - A subscription to the channel `peer:lease:N`. It is exempt from the server's idle time-out.
//! - A word in the [marker](super::marker), which outlasts the subscription.
//! - A [local lock](super::local_lock), which outlasts a restart of the server.
//!
//! The connection of the subscription also sends the flush, in a transaction that watches the
//! marker. So the server itself refuses the flush after a break, even if the test is paused between
//! its last check and the flush.
//!
//! A lease that has broken never heals, because anything may have been written in the meantime. Its
//! test still uses the database, so it keeps its word in the marker.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use super::connection::RedisConnection;
use super::existing::{CommandCounts, ExistingServer};
use super::local_lock::LocalLock;
use super::marker::{LeaseHolder, LeaseMarker, lease_name};
use crate::servers::error::{Error, ErrorKind, Result};

/// How often a test checks its lease. After a restart of the server, its marker may be missing for
/// that long.
const LEASE_RENEWAL_INTERVAL: Duration = Duration::from_millis(100);

/// How often a test tries to leave a marker that other tests are changing.
const MAX_MARKER_UPDATES: usize = 10;

const CONNECTION_LOST: &str = "its connection to the server has ended";
const MARKER_CHANGED: &str = "another test or client has changed its key in database 0";
const DATABASES_SWAPPED: &str = "a client has run `SWAPDB`";

pub(super) struct DatabaseLease {
    server: ExistingServer,
    pub(super) number: u16,
    /// The name of the channel and of the marker.
    name: String,
    holder: LeaseHolder,
    state: LeaseState,
    /// The connection that checks the marker. Its loss does not break the lease.
    marker_connection: Option<RedisConnection>,
    /// `swapdb` is the count at the start, and `flushall` that before the marker was last written.
    counts: CommandCounts,
    _lock: LocalLock,
}

enum LeaseState {
    Unbroken {
        subscriber: RedisConnection,
    },
    Broken {
        reason: &'static str,
        /// A client of the database, which shows other machines that the test is alive.
        presence: Option<RedisConnection>,
    },
}

/// A lease that has ended without a flush.
pub(super) struct SkippedFlush {
    pub(super) cause: Error,
    /// Whether the database is empty, and so needs nothing from the user.
    pub(super) is_released: bool,
}

impl DatabaseLease {
    /// `subscriber` has subscribed, and `counts` were read, before `holder` entered the marker.
    pub(super) fn new(
        server: ExistingServer,
        number: u16,
        holder: LeaseHolder,
        subscriber: RedisConnection,
        counts: CommandCounts,
        lock: LocalLock,
    ) -> Self {
        Self {
            server,
            number,
            name: lease_name(number),
            holder,
            state: LeaseState::Unbroken { subscriber },
            marker_connection: None,
            counts,
            _lock: lock,
        }
    }

    /// Keeps the lease until the sender of `released` is dropped, and then ends it.
    pub(super) fn hold_until(mut self, released: &Receiver<()>) -> Result<(), SkippedFlush> {
        while released.recv_timeout(LEASE_RENEWAL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            self.renew();
        }
        self.renew();

        let Err(cause) = self.flush() else {
            return Ok(());
        };
        let is_released = self.leave_marker().is_ok_and(|has_keys| !has_keys);
        Err(SkippedFlush { cause, is_released })
    }

    /// Ends the lease without a flush.
    pub(super) fn withdraw(self) -> Result {
        self.leave_marker().map(drop)
    }

    /// Notices a break, and restores what tells other runs that the database is in use.
    fn renew(&mut self) {
        if let LeaseState::Unbroken { subscriber } = &mut self.state
            && subscriber.command(&["PING"]).is_err()
        {
            self.mark_broken(CONNECTION_LOST);
        }

        let renewed = match self.renew_marker() {
            // The server may only have closed the old connection.
            Err(error) if error.kind() == ErrorKind::Connection => self.renew_marker(),
            renewed => renewed,
        };
        if renewed.is_err() {
            // The next heartbeat tries again, and the flush has its own check.
            return;
        }

        if let LeaseState::Broken { presence, .. } = &mut self.state {
            let ping = presence.as_mut().map(|client| client.command(&["PING"]));
            if !matches!(ping, Some(Ok(_))) {
                *presence = self.server.connect(self.number).ok();
            }
        }
    }

    fn renew_marker(&mut self) -> Result {
        let mut connection = match self.marker_connection.take() {
            Some(connection) => connection,
            None => self.server.connect(0)?,
        };

        let marker = LeaseMarker::parse(&connection.command(&["GET", &self.name])?);
        if marker.has_other_than(&self.holder) {
            self.mark_broken(MARKER_CHANGED);
        }
        if !marker.contains(&self.holder) {
            // After `FLUSHALL`, the subscription has kept other tests out. Any other removal may be
            // that of a user who has freed the database.
            let flushall = CommandCounts::read(&mut connection)?.flushall;
            if flushall <= self.counts.flushall {
                self.mark_broken(MARKER_CHANGED);
            }
            let word = format!(" {}", self.holder.as_str());
            connection.command(&["APPEND", &self.name, &word])?;
            self.counts.flushall = flushall;
        }

        self.marker_connection = Some(connection);
        Ok(())
    }

    fn mark_broken(&mut self, reason: &'static str) {
        if matches!(self.state, LeaseState::Unbroken { .. }) {
            self.state = LeaseState::Broken {
                reason,
                presence: None,
            };
        }
    }

    /// Empties the database and removes the marker, both only if the lease has never broken.
    fn flush(&mut self) -> Result {
        let subscriber = match &mut self.state {
            LeaseState::Unbroken { subscriber } => subscriber,
            LeaseState::Broken { reason, .. } => return Err(broken_lease(reason)),
        };

        // A subscriber can send no other commands. Without a substitute, a waiting test would
        // conclude that the keys stay.
        let mut substitute = self.server.connect(0)?;
        substitute.command(&["SUBSCRIBE", &self.name])?;
        subscriber.command(&["UNSUBSCRIBE", &self.name])?;

        subscriber.command(&["WATCH", &self.name])?;
        let marker = LeaseMarker::parse(&subscriber.command(&["GET", &self.name])?);
        if marker.is_empty() || marker.has_other_than(&self.holder) {
            return Err(broken_lease(MARKER_CHANGED));
        }
        if CommandCounts::read(subscriber)?.swapdb != self.counts.swapdb {
            return Err(broken_lease(DATABASES_SWAPPED));
        }

        subscriber.command(&["SELECT", &self.number.to_string()])?;
        subscriber
            .transaction(&[&["FLUSHDB"], &["SELECT", "0"], &["DEL", &self.name]])?
            .ok_or_else(|| broken_lease(MARKER_CHANGED))?;

        // The next test must not find the subscription. After an error, it has ended anyway.
        let _ = substitute.command(&["UNSUBSCRIBE", &self.name]);
        Ok(())
    }

    /// Removes this test from the marker. Returns whether the database has keys.
    fn leave_marker(&self) -> Result<bool> {
        let mut connection = self.server.connect(0)?;
        for _ in 0..MAX_MARKER_UPDATES {
            connection.command(&["WATCH", &self.name])?;
            let mut marker = LeaseMarker::parse(&connection.command(&["GET", &self.name])?);
            marker.remove(&self.holder);
            let has_keys = connection.has_keys(self.number)?;
            if has_keys {
                marker.add_ended_test();
            }

            let replies = if marker.is_empty() {
                connection.transaction(&[&["DEL", &self.name]])?
            } else {
                connection.transaction(&[&["SET", &self.name, &marker.to_string()]])?
            };
            if replies.is_some() {
                return Ok(has_keys);
            }
        }
        Err(ErrorKind::Database.error(format!("the key `{}` keeps changing", self.name)))
    }
}

fn broken_lease(reason: &str) -> Error {
    ErrorKind::Database.error(format!("the lease has broken: {reason}"))
}
