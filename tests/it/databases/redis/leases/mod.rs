//! What a test takes, flushes and leaves on the server that `PEER_REDIS_URL` names.

mod breaks;
mod kills;
mod permissions;
mod races;
mod waits;

use std::fs;

use peer::servers::RedisServer;
use support::databases::directory;
use support::installed::installed;
use support::{command, run, until};

use super::leasing_test::LeasingTest;
use super::leasing_test::Machine::Here;
use super::{keys, redis_with_databases};

/// The key in database 0 that names the test that has leased database 1.
const MARKER: &str = "peer:lease:1";

/// Part of the note of a test that leaves its database as it is.
const NOT_FLUSHED: &str = "has not flushed";

async fn server_with_one_database() -> RedisServer {
    redis_with_databases(1).start().await.unwrap()
}

/// Runs the command that a test has printed, and returns its output. `input` answers its prompt.
fn run_printed_command(output: &str, input: &str) -> String {
    installed("redis-cli", "redis-tools");
    let Some(printed) = output
        .split('`')
        .find(|text| text.starts_with("redis-cli "))
    else {
        panic!("no command in:\n{output}");
    };

    let input_file = directory(&[("input", input)]).join("input");
    let mut shell = command("sh");
    shell
        .args(["-c", printed])
        .stdin(fs::File::open(input_file).unwrap());
    run(&mut shell).passed().text()
}

/// Checks that a test gets database 1, and that its end removes both its key and its marker.
async fn assert_is_free(server: &RedisServer) {
    let test = LeasingTest::holding(server.url(), Here).await;
    test.run("SET own 1").await;
    assert_eq!(keys(server, 1).await, ["own"]);

    let output = test.finish().await;
    assert!(!output.contains(NOT_FLUSHED), "{output}");
    assert!(keys(server, 1).await.is_empty());
    assert!(keys(server, 0).await.is_empty());
}

/// Kills a test, and waits until the server has noticed.
async fn kill(test: &LeasingTest, server: &RedisServer) {
    test.process.kill().await.unwrap();
    wait_until_unsubscribed(server).await;
}

async fn wait_until_unsubscribed(server: &RedisServer) {
    until("the end of the subscription", async || {
        let channels = server.command(["PUBSUB", "CHANNELS"]).await;
        channels.unwrap().is_empty()
    })
    .await;
}
