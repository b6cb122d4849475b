//! Redis: the own servers of tests, and the leases of databases on an existing server.

mod existing;
mod leases;
mod leasing_test;
mod own_servers;
mod storm;

use peer::servers::{Redis, RedisServer};
use support::databases::redis;

/// Describes a server on which tests can lease the databases from 1 to `count`.
fn redis_with_databases(count: u16) -> Redis {
    redis().setting("databases", count + 1)
}

/// Runs a command in a database, without becoming a client of that database.
async fn command_in(server: &RedisServer, number: u16, command: &str) -> String {
    let script = format!("redis.call('SELECT', {number}) return redis.call(unpack(ARGV))");
    let mut words = vec!["EVAL", &script, "0"];
    words.extend(command.split(' '));
    server.command(words).await.unwrap()
}

/// Returns the keys of a database, sorted. This does not change their idle times.
async fn keys(server: &RedisServer, number: u16) -> Vec<String> {
    let reply = command_in(server, number, "KEYS *").await;
    let mut keys: Vec<String> = reply.lines().map(str::to_owned).collect();
    keys.sort();
    keys
}

/// Ends all connections of a kind: `pubsub` or `normal`. Returns their number.
async fn kill_clients(server: &RedisServer, kind: &str) -> usize {
    let words = ["CLIENT", "KILL", "TYPE", kind];
    server.command(words).await.unwrap().parse().unwrap()
}
