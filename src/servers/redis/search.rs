//! Finds a free database of an existing server, and begins its lease.

use super::availability::{DatabaseFacts, UnavailableDatabases, UnavailableReason};
use super::connection::RedisConnection;
use super::existing::{CommandCounts, ExistingServer};
use super::lease::DatabaseLease;
use super::local_lock::{LocalLock, LockState};
use super::marker::{LeaseHolder, LeaseMarker, lease_name};
use crate::servers::error::{ErrorKind, Result};

pub(super) enum SearchResult {
    Leased(Box<DatabaseLease>),
    NoneFree(UnavailableDatabases),
}

/// Tries each database once. It skips those for which `known_reason` has an answer.
pub(super) fn lease_free_database(
    server: &ExistingServer,
    known_reason: impl Fn(u16) -> Option<UnavailableReason>,
) -> Result<SearchResult> {
    let mut connection = server.connect(0)?;
    let mut unavailable = UnavailableDatabases::default();
    for &number in &server.databases {
        if let Some(reason) = known_reason(number) {
            unavailable.add(number, reason);
            continue;
        }
        match try_lease(server, &mut connection, number)? {
            Ok(lease) => return Ok(SearchResult::Leased(Box::new(lease))),
            Err(reason) => unavailable.add(number, reason),
        }
    }
    Ok(SearchResult::NoneFree(unavailable))
}

fn try_lease(
    server: &ExistingServer,
    connection: &mut RedisConnection,
    number: u16,
) -> Result<Result<DatabaseLease, UnavailableReason>> {
    let name = lease_name(number);
    if count_subscribers(connection, &name)? > 0 {
        return Ok(Err(UnavailableReason::Leased));
    }
    let lock = LocalLock::try_acquire(server.address, number);
    let facts = read_facts(connection, number, lock.state)?;
    if let Some(reason) = facts.unavailable_reason() {
        return Ok(Err(reason));
    }

    let mut subscriber = server.connect(0)?;
    subscriber.command(&["SUBSCRIBE", &name])?;
    let counts = CommandCounts::read(connection)?;
    let holder = LeaseHolder::new(lock.state.acquired_id());
    // Earlier releases ignore the marker. Of two subscribers, at least the later one sees both.
    let has_won = count_subscribers(connection, &name)? == 1
        && replace_marker(connection, &name, &facts.marker, &holder)?;
    if !has_won {
        subscriber.command(&["UNSUBSCRIBE", &name])?;
        return Ok(Err(UnavailableReason::Leased));
    }

    // Any time may have passed since the first look, so the lease needs its own.
    let lease = DatabaseLease::new(server.clone(), number, holder, subscriber, counts, lock);
    if connection.has_keys(number)? {
        lease.withdraw()?;
        return Ok(Err(UnavailableReason::HasUnknownKeys));
    }
    Ok(Ok(lease))
}

fn count_subscribers(connection: &mut RedisConnection, channel: &str) -> Result<u64> {
    let reply = connection.command(&["PUBSUB", "NUMSUB", channel])?;
    let count = reply.lines().last().and_then(|count| count.parse().ok());
    count.ok_or_else(|| ErrorKind::Statement.error("`PUBSUB NUMSUB` returns no number"))
}

fn read_facts(
    connection: &mut RedisConnection,
    number: u16,
    lock: LockState,
) -> Result<DatabaseFacts> {
    let name = lease_name(number);
    // Without a transaction, the keys of a short lease could look like abandoned ones.
    let replies = connection.transaction(&[
        &["PUBSUB", "NUMSUB", &name],
        &["SELECT", &number.to_string()],
        &["DBSIZE"],
        &["SELECT", "0"],
        &["GET", &name],
    ])?;
    let replies = replies.unwrap_or_default();
    let values: Vec<&str> = replies.splitn(6, '\n').collect();
    let [_channel, subscribers, _, keys, _, marker] = values[..] else {
        return Err(ErrorKind::Statement.error("`EXEC` returns too few values"));
    };

    let clients = connection.command(&["CLIENT", "LIST"])?;
    Ok(DatabaseFacts {
        has_subscriber: subscribers != "0",
        has_keys: keys != "0",
        has_clients: clients.contains(&format!(" db={number} ")),
        marker: LeaseMarker::parse(marker),
        lock,
    })
}

/// Makes `holder` the only one in the marker `name`. Returns `false` if that is no longer `seen`.
fn replace_marker(
    connection: &mut RedisConnection,
    name: &str,
    seen: &LeaseMarker,
    holder: &LeaseHolder,
) -> Result<bool> {
    connection.command(&["WATCH", name])?;
    if LeaseMarker::parse(&connection.command(&["GET", name])?) != *seen {
        connection.command(&["UNWATCH"])?;
        return Ok(false);
    }
    let replies = connection.transaction(&[&["SET", name, holder.as_str()]])?;
    Ok(replies.is_some())
}
