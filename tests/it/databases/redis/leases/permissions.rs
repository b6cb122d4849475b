//! Leases of a user whose permissions are restricted.

use peer::prelude::*;
use peer::servers::RedisServer;
use support::says;

use super::{MARKER, NOT_FLUSHED, assert_is_free, run_printed_command, server_with_one_database};
use crate::databases::redis::leasing_test::Machine::{Here, There};
use crate::databases::redis::leasing_test::{LeaseOutcome, LeasingTest};
use crate::databases::redis::{command_in, keys, kill_clients};

/// Gives the user `o'neil` all permissions apart from `exceptions`, and returns its URL.
async fn restrict_user(server: &RedisServer, exceptions: &str) -> String {
    let rules = format!("ACL SETUSER o'neil reset on >hush allkeys allchannels +@all {exceptions}");
    let words: Vec<&str> = rules.split_whitespace().collect();
    server.command(words).await.unwrap();
    server.url().replace("//", "//o'neil:hush@")
}

#[peer_test(timetrap = "3m")]
async fn a_forbidden_command_removes_no_key() -> peer::Result {
    let server = server_with_one_database().await;
    for forbidden in ["-subscribe", "-dbsize", "-set"] {
        let url = restrict_user(&server, forbidden).await;
        says(LeasingTest::refused(&url, Here).await, &["Redis refused"]);
        assert!(keys(&server, 0).await.is_empty());
    }

    for forbidden in ["-eval", "-flushdb"] {
        let url = restrict_user(&server, "").await;
        let test = LeasingTest::holding(&url, Here).await;
        test.run("SET own 1").await;
        restrict_user(&server, forbidden).await;

        let output = test.finish().await;
        says(&output, &[NOT_FLUSHED, "Redis refused"]);
        assert!(!output.contains("hush"), "{output}");
        run_printed_command(&output, "hush\n");
        assert_eq!(keys(&server, 1).await, ["own"]);
        assert_eq!(keys(&server, 0).await, [MARKER]);

        // The command must log in as that user.
        restrict_user(&server, "").await;
        server
            .command(["ACL", "SETUSER", "default", "-flushdb"])
            .await?;
        run_printed_command(&output, "hush\n");
        assert!(keys(&server, 1).await.is_empty());
        assert!(keys(&server, 0).await.is_empty());
    }
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_user_who_cannot_keep_a_marker_gets_a_lease_without_one() {
    let server = server_with_one_database().await;
    for exceptions in ["-@scripting", "resetkeys ~app:* %R~*", "resetkeys ~app:*"] {
        let url = restrict_user(&server, exceptions).await;
        let test = LeasingTest::holding(&url, Here).await;
        test.run("SET app:own 1").await;
        assert!(keys(&server, 0).await.is_empty());
        let waiting = LeasingTest::start(&url, There).await;
        assert_eq!(waiting.lease().await, LeaseOutcome::Waits);

        test.finish().await;
        says(waiting.finish().await, &["got database 1"]);
        assert!(keys(&server, 1).await.is_empty(), "{exceptions}");
    }

    let url = restrict_user(&server, "resetkeys ~app:*").await;
    let test = LeasingTest::holding(&url, Here).await;
    kill_clients(&server, "pubsub").await;
    command_in(&server, 1, "SET stock 42").await;
    let output = test.finish().await;
    assert_eq!(keys(&server, 1).await, ["stock"]);
    says(run_printed_command(&output, "hush\n"), &["OK"]);
    assert_is_free(&server).await;
}

#[peer_test(timetrap = "3m")]
async fn the_command_spares_database_0_after_a_mistake() -> peer::Result {
    let server = server_with_one_database().await;
    server.command(["SET", "stock", "42"]).await?;
    command_in(&server, 1, "SET left 1").await;
    let url = restrict_user(&server, "").await;
    let output = LeasingTest::refused(&url, Here).await;

    let bad_number = output.replace("'SELECT',1", "'SELECT',31");
    says(
        run_printed_command(&bad_number, "hush\n"),
        &["out of range"],
    );
    assert_eq!(keys(&server, 0).await, ["stock"]);
    assert_eq!(keys(&server, 1).await, ["left"]);

    // `redis-cli` goes on as the default user, who needs no password here.
    says(run_printed_command(&output, "typo\n"), &["WRONGPASS"]);
    assert_eq!(keys(&server, 0).await, ["stock"]);

    run_printed_command(&output, "hush\n");
    assert_eq!(keys(&server, 0).await, ["stock"]);
    assert!(keys(&server, 1).await.is_empty());
    Ok(())
}
