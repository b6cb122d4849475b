//! What the tests of clocks share with their subjects.

pub mod execs;
pub mod jobs;
pub mod programs;
pub mod timers;

use std::time::{SystemTime, UNIX_EPOCH};

use peer::prelude::*;

pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(3600);

#[remote]
pub fn now() -> SystemTime {
    SystemTime::now()
}

/// Returns by how many hours the node's clock is ahead.
pub async fn hours_ahead(node: &Peer) -> i64 {
    let error = millis(node.call(now, ()).await.unwrap()) - millis(SystemTime::now());
    (error as f64 / HOUR.as_millis() as f64).round() as i64
}

pub fn millis(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

pub const SECOND: Duration = Duration::from_secs(1);
