//! Redis and Valkey. A server starts within milliseconds, so each test gets its own.

mod availability;
mod builder;
mod connection;
mod existing;
mod handles;
mod lease;
mod local_lock;
mod marker;
mod reply;
mod scripts;
mod search;
mod test_lease;

pub use builder::{Redis, redis};
pub use handles::{RedisDatabase, RedisServer};
