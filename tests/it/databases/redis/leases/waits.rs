//! When a test waits for a database, and what it says then.

use peer::prelude::*;
use support::installed::installed;
use support::wording::STILL_RUNNING;
use support::{DEADLINE, gone, says};

use super::server_with_one_database;
use crate::databases::redis::leasing_test::Machine::Here;
use crate::databases::redis::leasing_test::{LeaseOutcome, LeasingTest, test_command};
use crate::databases::redis::{command_in, keys, redis_with_databases};
use crate::databases::under_fake_nextest;

#[peer_test(timetrap = "3m")]
async fn a_test_does_not_wait_for_its_own_database() {
    let server = redis_with_databases(2).start().await.unwrap();
    command_in(&server, 2, "SET stock 42").await;
    let test = LeasingTest::holding(server.url(), Here).await;
    test.run("SET own 1").await;

    assert_eq!(test.lease().await, LeaseOutcome::Failed);
    says(
        test.exited(101).await,
        &[
            "already holds these: 1",
            "unknown origin: 2",
            "needs database 2",
        ],
    );
    assert!(keys(&server, 1).await.is_empty());
    assert_eq!(keys(&server, 2).await, ["stock"]);
}

#[peer_test(timetrap = "3m")]
async fn a_wait_for_clients_says_why() -> peer::Result {
    let server = server_with_one_database().await;
    let client = ct_peer!({
        program: installed("redis-cli", "redis-tools"),
        args: ["-p", server.port("db"), "-n", "1", "SUBSCRIBE", "news"],
        ready: Ready::Line("news"),
    })
    .await?;

    let test = LeasingTest::start(server.url(), Here).await;
    assert_eq!(test.lease().await, LeaseOutcome::Waits);
    client.stop().await?;
    says(
        test.finish().await,
        &["these still have clients: 1;", "got database 1"],
    );
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_wait_is_visible_although_nextest_captures_the_output() -> peer::Result {
    let server = server_with_one_database().await;
    let holder = LeasingTest::holding(server.url(), Here).await;

    let script = r#"echo lease | "$@" >/dev/null 2>&1; exit"#;
    let mut runner = under_fake_nextest(&test_command(server.url(), Here), script);
    runner
        .env("PEER_REDIS_URL", server.url())
        .env("TMPDIR", priv_dir()?)
        .env("PEER_TIMETRAP_FACTOR", "0.02");
    let runner = ct_peer!(&mut runner).await?;
    for line in [STILL_RUNNING, "other tests hold these: 1"] {
        runner.wait_for_line(line).timeout(DEADLINE).await?;
    }

    holder.finish().await;
    assert_eq!(gone(&runner).await, Reason::Exited(0));
    Ok(())
}
