//! Small clients for the servers under test. Each connects to a port of 127.0.0.1.

mod lines;
pub mod nats;
pub mod redis;
pub mod tally;
