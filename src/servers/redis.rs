//! Redis and Valkey. A server starts within milliseconds, so each test gets its own.

mod builder;
mod connection;
mod handles;
mod lease;
mod reply;
mod search;

pub use builder::{Redis, redis};
pub use handles::{RedisDatabase, RedisServer};
