//! The steps of a lease that no other client may interrupt.
//!
//! They are scripts, because a transaction cannot depend on `INFO`, and Redis 7.0 refuses each
//! transaction once its memory is full. Each needs a connection to database 0.

use super::connection::{RedisConnection, is_out_of_memory, refused_command};
use super::marker::{LeaseMarker, lease_name};
use crate::servers::error::{ErrorKind, Result};

const READ_MARKER_SCRIPT: &str = "return redis.call('GET', KEYS[1])";

const READ_DATABASE_SCRIPT: &str = "
local subscribers = redis.call('PUBSUB', 'NUMSUB', KEYS[1])[2]
local marker = redis.call('GET', KEYS[1]) or ''
redis.call('SELECT', ARGV[1])
return {subscribers, redis.call('DBSIZE'), marker}";

const REPLACE_MARKER_SCRIPT: &str = "
local seen, new = unpack(ARGV)
if (redis.call('GET', KEYS[1]) or '') ~= seen then return 0 end
if new == '' then redis.call('DEL', KEYS[1]) else redis.call('SET', KEYS[1], new) end
return 1";

const FLUSH_SCRIPT: &str = "
local number, marker, swapdb = unpack(ARGV)
local statistics = redis.call('INFO', 'commandstats')
if (statistics:match('cmdstat_swapdb:calls=(%d+)') or '0') ~= swapdb then return 0 end
if redis.call('GET', KEYS[1]) ~= marker then return 0 end
redis.call('SELECT', number)
redis.call('FLUSHDB')
redis.call('SELECT', 0)
redis.call('DEL', KEYS[1])
return 1";

/// Whether the user may run scripts that read and write the markers.
pub(super) fn may_use_markers(connection: &mut RedisConnection) -> Result<bool> {
    // `EVAL` requires the permission to write each key that it names.
    connection.is_accepted(&["EVAL", READ_MARKER_SCRIPT, "1", &lease_name(0)])
}

/// A database at one moment.
pub(super) struct DatabaseSnapshot {
    pub(super) has_subscriber: bool,
    pub(super) has_keys: bool,
    pub(super) marker: LeaseMarker,
}

/// In separate steps, the keys of a short lease could look like abandoned ones.
pub(super) fn read_database(
    connection: &mut RedisConnection,
    number: u16,
) -> Result<DatabaseSnapshot> {
    let name = lease_name(number);
    let number = number.to_string();
    let reply = connection.command(&["EVAL", READ_DATABASE_SCRIPT, "1", &name, &number])?;
    let values: Vec<&str> = reply.splitn(3, '\n').collect();
    let [subscribers, keys, marker] = values[..] else {
        return Err(ErrorKind::Statement.error("`EVAL` returns too few values"));
    };
    Ok(DatabaseSnapshot {
        has_subscriber: subscribers != "0",
        has_keys: keys != "0",
        marker: LeaseMarker::parse(marker),
    })
}

#[derive(PartialEq, Eq)]
pub(super) enum MarkerUpdate {
    Done,
    /// Another client has changed the marker first.
    Outdated,
    OutOfMemory,
}

/// Replaces the marker of database `number` if it is still `seen`. An empty marker is removed.
pub(super) fn replace_marker(
    connection: &mut RedisConnection,
    number: u16,
    seen: &LeaseMarker,
    new: &LeaseMarker,
) -> Result<MarkerUpdate> {
    let name = lease_name(number);
    let seen = seen.as_str();
    let new = new.as_str();
    match connection.request(&["EVAL", REPLACE_MARKER_SCRIPT, "1", &name, seen, new])? {
        Ok(reply) if reply == "1" => Ok(MarkerUpdate::Done),
        Ok(_) => Ok(MarkerUpdate::Outdated),
        Err(why) if is_out_of_memory(&why) => Ok(MarkerUpdate::OutOfMemory),
        Err(why) => Err(refused_command("EVAL", &why)),
    }
}

/// Empties database `number` and removes its marker, if the marker and the count of `SWAPDB` still
/// have these values. Returns whether they had.
pub(super) fn flush_if_unchanged(
    connection: &mut RedisConnection,
    number: u16,
    marker: &LeaseMarker,
    swapdb: u64,
) -> Result<bool> {
    let name = lease_name(number);
    let number = number.to_string();
    let marker = marker.as_str();
    let swapdb = swapdb.to_string();
    let reply =
        connection.command(&["EVAL", FLUSH_SCRIPT, "1", &name, &number, marker, &swapdb])?;
    Ok(reply == "1")
}
