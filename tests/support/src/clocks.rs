//! What the tests of clocks share with their subjects.

pub mod execs;
pub mod jobs;
pub mod programs;
pub mod timers;

use std::time::{SystemTime, UNIX_EPOCH};

use peer::prelude::*;

pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(3600);

/// Returns the time on the wall clock of the calling process.
#[remote]
pub fn wall_time() -> SystemTime {
    SystemTime::now()
}

/// Returns by how many hours the wall clock that a node reads is ahead of the true time.
pub async fn hours_ahead(node: &Peer) -> i64 {
    hours_from_now(node.call(wall_time, ()).await.unwrap())
}

/// Rounds to the nearest hour. The result is negative for a time in the past.
pub fn hours_from_now(time: SystemTime) -> i64 {
    let difference = unix_millis(time) - unix_millis(SystemTime::now());
    (difference as f64 / HOUR.as_millis() as f64).round() as i64
}

pub fn unix_millis(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}
