//! What breaks a lease and what does not. A test whose lease is broken flushes nothing.

use peer::prelude::*;
use peer::servers::RedisServer;
use support::{DEADLINE, says, until};

use super::{MARKER, NOT_FLUSHED, assert_is_free, run_printed_command, server_with_one_database};
use crate::databases::redis::leasing_test::Machine::{Here, There};
use crate::databases::redis::leasing_test::{LeaseOutcome, LeasingTest};
use crate::databases::redis::{command_in, keys, kill_clients, redis_with_databases};

async fn marker(server: &RedisServer) -> String {
    server.command(["GET", MARKER]).await.unwrap()
}

#[peer_test(timetrap = "3m")]
async fn a_paused_test_without_connections_keeps_its_database() -> peer::Result {
    let server = server_with_one_database().await;
    let paused = LeasingTest::holding(server.url(), Here).await;
    paused.process.pause().await?;
    kill_clients(&server, "pubsub").await;
    kill_clients(&server, "normal").await;

    LeasingTest::refused(server.url(), There).await;
    let waiting = LeasingTest::start(server.url(), Here).await;
    assert_eq!(waiting.lease().await, LeaseOutcome::Waits);

    // The database is still empty, so the broken lease leaves nothing.
    paused.process.resume().await?;
    says(paused.finish().await, &[NOT_FLUSHED]);
    says(waiting.finish().await, &["got database 1"]);
    assert_is_free(&server).await;
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn the_keys_of_a_paused_test_without_a_subscription_stay() -> peer::Result {
    let server = server_with_one_database().await;
    let paused = LeasingTest::holding(server.url(), Here).await;
    paused.run("SET own 1").await;
    paused.process.pause().await?;
    kill_clients(&server, "pubsub").await;

    let output = LeasingTest::refused(server.url(), Here).await;
    says(&output, &["have lost their leases: 1"]);
    assert!(!output.contains("redis-cli"), "{output}");
    LeasingTest::refused(server.url(), There).await;
    assert_eq!(keys(&server, 1).await, ["own"]);

    paused.process.resume().await?;
    let output = paused.finish().await;
    run_printed_command(&output, "");
    assert_is_free(&server).await;
    Ok(())
}

#[derive(Clone, Copy, Debug)]
enum LeaseBreak {
    LostSubscription,
    Restart,
    RemovedMarker,
    Swap,
}

#[peer_test(timetrap = "3m")]
async fn the_users_keys_survive_each_break() -> peer::Result {
    use LeaseBreak::*;

    let server = redis_with_databases(2).start().await?;
    let url = server.url().replace("/0", "/2");
    for lease_break in [LostSubscription, Restart, RemovedMarker, Swap] {
        let test = LeasingTest::holding(&url, Here).await;
        match lease_break {
            LostSubscription => {
                let killed = kill_clients(&server, "pubsub").await;
                assert_ne!(killed, 0);
            }
            Restart => server.restart().await?,
            RemovedMarker => {
                server.command(["DEL", MARKER]).await?;
            }
            Swap => test.run("SWAPDB 1 2").await,
        }
        command_in(&server, 1, "SET stock 42").await;

        let output = test.finish().await;
        assert_eq!(keys(&server, 1).await, ["stock"], "{lease_break:?}");
        run_printed_command(&output, "");
    }
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn flushes_idle_time_outs_and_other_lost_connections_break_no_lease() -> peer::Result {
    let server = redis_with_databases(1)
        .setting("timeout", 1)
        .start()
        .await?;
    let test = LeasingTest::holding(server.url(), Here).await;
    test.run("FLUSHDB").await;
    test.run("FLUSHALL").await;
    until("a new marker", async || !marker(&server).await.is_empty()).await;
    kill_clients(&server, "normal").await;
    test.run("FLUSHALL").await;
    test.run("SET own 1").await;
    until("a new marker", async || !marker(&server).await.is_empty()).await;

    test.process.pause().await?;
    eventually(DEADLINE, || async {
        let clients = server.command(["CLIENT", "LIST", "TYPE", "normal"]).await;
        clients.unwrap().lines().count() == 1
    })
    .await?;
    test.process.resume().await?;

    test.finish().await;
    assert!(keys(&server, 1).await.is_empty());
    assert!(keys(&server, 0).await.is_empty());
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn neither_test_flushes_a_database_that_both_got_through_a_restart() -> peer::Result {
    let builder = redis_with_databases(1).setting("appendonly", "no");
    let server = builder.start().await?;
    for first_ends_first in [true, false] {
        let first = LeasingTest::holding(server.url(), Here).await;
        first.process.pause().await?;
        server.restart().await?;

        let neighbour = LeasingTest::start(server.url(), Here).await;
        assert_eq!(neighbour.lease().await, LeaseOutcome::Waits);
        neighbour.process.kill().await?;
        let second = LeasingTest::holding(server.url(), There).await;
        second.run("SET second 1").await;

        first.process.resume().await?;
        first.run("SET first 1").await;
        until("both tests in the marker", async || {
            marker(&server).await.split_whitespace().count() == 2
        })
        .await;

        let mut tests = [first, second];
        if !first_ends_first {
            tests.reverse();
        }
        tests[0].finish().await;
        let output = tests[1].finish().await;
        assert_eq!(keys(&server, 1).await, ["first", "second"]);
        run_printed_command(&output, "");
    }
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn the_marker_of_an_earlier_release_neither_blocks_nor_permits() -> peer::Result {
    let server = server_with_one_database().await;
    // Such a release flushes keys that have not been used after this time.
    server.command(["SET", MARKER, "9999999999"]).await?;
    command_in(&server, 1, "SET stock 42").await;
    LeasingTest::refused(server.url(), Here).await;
    assert_eq!(command_in(&server, 1, "DEL stock").await, "1");

    let test = LeasingTest::holding(server.url(), Here).await;
    assert!(marker(&server).await.parse::<u64>().is_err());
    test.run("SET own 1").await;
    kill_clients(&server, "pubsub").await;
    test.finish().await;
    assert!(marker(&server).await.parse::<u64>().is_err());
    Ok(())
}
