//! The keys that a killed test or a leaked handle leaves, and the command that removes them.

use std::fs;

use peer::prelude::*;
use rustix::fs::{FlockOperation, flock};
use support::says;

use super::{assert_is_free, kill, run_printed_command, server_with_one_database};
use crate::databases::redis::leasing_test::Machine::{Here, There};
use crate::databases::redis::leasing_test::{LeaseOutcome, LeasingTest};
use crate::databases::redis::{command_in, keys, redis_with_databases};

#[peer_test(timetrap = "3m")]
async fn keys_stay_after_a_kill_until_the_user_runs_the_command() {
    let server = server_with_one_database().await;
    let killed = LeasingTest::holding(server.url(), Here).await;
    killed.run("SET own 1").await;
    kill(&killed, &server).await;
    LeasingTest::refused(server.url(), Here).await;
    assert_eq!(keys(&server, 1).await, ["own"]);

    // Redis 7 shares small integers, and so their idle times.
    command_in(&server, 1, "FLUSHDB").await;
    command_in(&server, 1, "MSET price 1999 stock 42").await;
    let output = LeasingTest::refused(server.url(), Here).await;
    says(&output, &["perhaps of a killed or disconnected test: 1"]);
    assert_eq!(keys(&server, 1).await, ["price", "stock"]);

    run_printed_command(&output, "");
    assert_is_free(&server).await;
}

#[peer_test(timetrap = "3m")]
async fn only_its_own_machine_frees_the_empty_database_of_a_killed_test() {
    let server = server_with_one_database().await;
    let killed = LeasingTest::holding(server.url(), Here).await;
    kill(&killed, &server).await;
    assert_is_free(&server).await;

    let killed = LeasingTest::holding(server.url(), There).await;
    let pid = killed.process.os_pid().unwrap();
    kill(&killed, &server).await;
    let output = LeasingTest::refused(server.url(), Here).await;
    says(&output, &[&format!("process {pid} on ")]);
    run_printed_command(&output, "");
    assert_is_free(&server).await;
}

#[peer_test(timetrap = "3m")]
async fn a_repeated_command_spares_the_next_test() {
    let server = server_with_one_database().await;
    command_in(&server, 1, "SET left 1").await;
    let output = LeasingTest::refused(server.url(), Here).await;
    run_printed_command(&output, "");

    let test = LeasingTest::holding(server.url(), Here).await;
    test.run("SET own 1").await;
    says(run_printed_command(&output, ""), &["in use"]);
    assert_eq!(keys(&server, 1).await, ["own"]);
    test.finish().await;
    assert!(keys(&server, 1).await.is_empty());
}

#[peer_test(timetrap = "3m")]
async fn another_search_does_not_count_as_a_running_test() -> peer::Result {
    let server = server_with_one_database().await;
    let killed = LeasingTest::holding(server.url(), Here).await;
    killed.run("SET own 1").await;
    kill(&killed, &server).await;

    // A search holds this lock while it examines a database with keys.
    let mut files = fs::read_dir(Here.temporary_directory())?.map(|file| file.unwrap().path());
    let lock = files.find(|path| path.to_string_lossy().ends_with("-1.lock"));
    let lock = fs::File::open(lock.unwrap())?;
    flock(&lock, FlockOperation::LockShared)?;

    let output = LeasingTest::refused(server.url(), Here).await;
    run_printed_command(&output, "");
    assert!(keys(&server, 1).await.is_empty());
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_test_that_fills_the_memory_still_flushes() -> peer::Result {
    let builder = redis_with_databases(2).setting("maxmemory", "8mb");
    let server = builder.setting("appendonly", "no").start().await?;
    let fill_memory = async || {
        let test = LeasingTest::start(server.url(), Here).await;
        assert_eq!(test.lease().await, LeaseOutcome::Leased(2));
        test.run("SETRANGE own 16000000 x").await;
        let error = server.command(["SET", "a", "1"]).await.unwrap_err();
        says(error, &["OOM"]);
        test
    };

    let test = fill_memory().await;
    let waiting = LeasingTest::start(server.url(), Here).await;
    assert_eq!(waiting.lease().await, LeaseOutcome::Waits);
    test.finish().await;
    says(waiting.finish().await, &["got database"]);
    assert!(keys(&server, 2).await.is_empty());

    let killed = fill_memory().await;
    kill(&killed, &server).await;
    let output = LeasingTest::refused(server.url(), Here).await;
    says(&output, &["the memory is full: 1", "`maxmemory`"]);
    run_printed_command(&output, "");
    assert!(keys(&server, 2).await.is_empty());
    assert!(keys(&server, 0).await.is_empty());
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_handle_that_outlives_its_test_keeps_its_keys() -> peer::Result {
    let server = server_with_one_database().await;
    let test = LeasingTest::holding(server.url(), Here).await;
    test.run("SET own 1").await;
    test.process.input("leak\n")?;

    let output = test.finish().await;
    assert_eq!(keys(&server, 1).await, ["own"]);
    run_printed_command(&output, "");
    assert_is_free(&server).await;
    Ok(())
}
