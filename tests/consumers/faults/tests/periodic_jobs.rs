//! Real libraries in a node whose time is skipped.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::process::Command;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Instant, SystemTime};

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use peer::prelude::*;

const HOUR: Duration = Duration::from_secs(3600);

static SUCCESSES: AtomicU32 = AtomicU32::new(0);

#[remote]
async fn ask_hourly(server: SocketAddr) {
    let client = reqwest::Client::builder()
        .timeout(Duration::from_secs(10))
        .no_proxy();
    let client = client.build().unwrap();
    let mut hours = tokio::time::interval_at((Instant::now() + HOUR).into(), HOUR);
    tokio::spawn(async move {
        loop {
            hours.tick().await;
            if client.get(format!("http://{server}/")).send().await.is_ok() {
                SUCCESSES.fetch_add(1, Ordering::SeqCst);
            }
        }
    });
}

#[remote]
fn successes() -> u32 {
    SUCCESSES.load(Ordering::SeqCst)
}

#[peer_test(nodes = 1, clocks, strict, timetrap = "3m")]
async fn each_hourly_request_of_a_day_reaches_a_mock(nodes: Nodes) -> peer::Result {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    nodes[0].call(ask_hourly, (listener.local_addr()?,)).await?;
    let mock = axum::Router::new().route("/", axum::routing::get(async || "ok"));
    tokio::spawn(axum::serve(listener, mock).into_future());

    nodes[0].clock().run_for(24 * HOUR + HOUR / 2).await?;
    assert_eq!(nodes[0].call(successes, ()).await?, 24);
    Ok(())
}

#[remote]
fn is_admitted() -> bool {
    static LIMITER: LazyLock<DefaultDirectRateLimiter> =
        LazyLock::new(|| RateLimiter::direct(Quota::per_hour(NonZeroU32::MIN)));
    LIMITER.check().is_ok()
}

#[remote]
fn date() -> SystemTime {
    SystemTime::now()
}

#[peer_test(nodes = 1, clocks, strict)]
#[ignore = "another test runs it"]
async fn skips_with_governor(nodes: Nodes) -> peer::Result {
    assert!(nodes[0].call(is_admitted, ()).await?);
    nodes[0].clock().skip(HOUR / 2).await?;
    nodes[0].call(date, ()).await?;
    assert!(!nodes[0].call(is_admitted, ()).await?);
    Ok(())
}

#[test]
fn a_skip_names_the_cycle_counter_of_governor() {
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "skips_with_governor"])
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();

    assert!(output.status.success(), "{text}");
    assert!(text.contains("note (clock)"), "{text}");
    assert!(text.contains("MonotonicClock"), "{text}");
}
