//! Plain tests that call shared functions.

#[path = "support/functions.rs"]
mod functions;
mod support;

use std::sync::LazyLock;

#[tokio::test]
async fn uses_and_panics() {
    tokio::spawn(functions::test(1)).await.unwrap().unwrap();
}

#[test]
fn uses_and_returns() -> anyhow::Result<()> {
    peer::block_on(functions::test(2))
}

static CACHED: LazyLock<String> = LazyLock::new(|| functions::server("cached"));

#[test]
fn cached_first() {
    support::ask(&CACHED, "ping").unwrap();
}

#[test]
fn cached_second() {
    support::ask(&CACHED, "abort later").unwrap();
}

#[peer::shared(timetrap = "100ms")]
fn endless() -> Result<(), peer::Error> {
    endless()
}

#[test]
fn cycle() {
    assert!(endless().unwrap_err().to_string().contains("timed out"));
}
