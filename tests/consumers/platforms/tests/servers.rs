//! Tests with PostgreSQL and Redis. The target `leftovers` runs each, and counts what it leaves.
#![cfg(unix)]

#[path = "../../../../examples/shop/tests/orders.rs"]
mod readme;

use peer::prelude::*;
use peer::servers::{postgres, redis};

/// A backend that computes does not notice the death of its server.
const ENDLESS: &str = "DO $$ BEGIN RAISE NOTICE 'busy'; LOOP END LOOP; END $$";

/// Returns once a backend of this database computes, with a client that stays connected.
async fn keep_busy(url: &str) -> peer::Result {
    ct_peer!({
        program: "psql",
        args: ["--no-psqlrc", "--command", ENDLESS, url],
        ready: Ready::Line("NOTICE:  busy"),
        crashes: peer::Crashes::Ignore,
    })
    .await?;
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn waits_for_an_interrupt() -> peer::Result {
    redis().database().await?;
    let shared = postgres().migrations("migrations").database().await?;
    let own = postgres().start().await?;
    keep_busy(shared.url()).await?;
    keep_busy(own.url()).await?;

    std::fs::write(std::env::var("WAITING")?, "")?;
    std::future::pending().await
}

#[peer_test(timetrap = "10m")]
async fn kills_and_restarts() -> peer::Result {
    let server = postgres().start().await?;
    for _ in 0..std::env::var("RESTARTS")?.parse()? {
        keep_busy(server.url()).await?;
        server.kill().await?;
        server.restart().await?;
    }
    assert_eq!(server.sql("SELECT 1").await?, "1");
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn crashes_and_restarts() -> peer::Result {
    let tolerant = |options: StartOptions| options.crashes(peer::Crashes::Ignore);
    let server = postgres().options(tolerant).start().await?;
    // The backend is too young for the keeper to have seen its parent.
    let crash = format!(
        "DO $$ BEGIN COPY (SELECT WHERE false) TO PROGRAM 'kill -9 {}'; LOOP END LOOP; END $$",
        server.os_pid().unwrap()
    );
    server.sql(&crash).await.unwrap_err();
    server.gone().await;

    server.restart().await?;
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn kills_for_good() -> peer::Result {
    for is_paused in [false, true] {
        let server = postgres().start().await?;
        keep_busy(server.url()).await?;
        if is_paused {
            server.pause().await?;
        }
        server.kill().await?;
    }
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn uses_many_databases_at_once() -> peer::Result {
    let mut clients = tokio::task::JoinSet::new();
    for number in 0..16 {
        clients.spawn(async move {
            let database = postgres().database().await.unwrap();
            for round in 0..3 {
                // Each call starts a host while the other clients run `psql`.
                assert_eq!(sum(number, round).await, number + round);
                assert_eq!(database.sql("SELECT 1").await.unwrap(), "1");
            }
        });
    }
    clients.join_all().await;
    Ok(())
}

#[peer::shared]
async fn sum(left: u32, right: u32) -> u32 {
    left + right
}

#[peer_test]
async fn has_a_private_directory() -> peer::Result {
    use std::os::unix::fs::MetadataExt;

    assert_eq!(priv_dir()?.metadata()?.mode() & 0o777, 0o700);
    postgres().database().await?;
    Ok(())
}

#[peer_test]
async fn gets_a_copy_of_its_server() -> peer::Result {
    use std::os::unix::fs::MetadataExt;

    let is_portable = cfg!(target_os = "macos") || option_env!("PEER_BUILD_PORTABLE") == Some("1");
    let links = peer::cargo_bin("server")?.metadata()?.nlink();
    assert_eq!(links == 1, is_portable);
    Ok(())
}
