//! Settings from the environment.

use std::env;
use std::time::Duration;

use anyhow::{Context, Result};

pub fn required(name: &str) -> Result<String> {
    env::var(name).with_context(|| format!("{name} is not set"))
}

pub fn number(name: &str, default: u64) -> u64 {
    env::var(name)
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(default)
}

/// Whether the bug with this number is switched on. A name would give it away in a report.
pub fn bug(id: u64) -> bool {
    number("VARIANT", 0) == id
}

/// Stands for a call to another company's service. The variable has its latency in milliseconds.
pub async fn external_call(variable: &str) {
    tokio::time::sleep(Duration::from_millis(number(variable, 5))).await;
}
