//! What a test takes, flushes and leaves on the server that `PEER_REDIS_URL` names.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Barrier};
use std::thread;

use peer::prelude::*;
use peer::servers::RedisServer;
use support::installed::installed;
use support::wording::STILL_RUNNING;
use support::*;

use super::redis_driver::Machine::{Here, There};
use super::redis_driver::{
    DrivenTest, LeaseOutcome, command_in, keys, kill_clients, redis_with_databases, test_command,
};
use super::{directory, under_runner};

const MARKER: &str = "peer:lease:1";

/// Part of the note of a test that leaves its database as it is.
const NOT_FLUSHED: &str = "has not flushed";

async fn server_with_one_database() -> RedisServer {
    redis_with_databases(1).start().await.unwrap()
}

/// Runs the command that a test has printed. `input` answers its prompts.
fn run_printed_command(output: &str, input: &str) {
    installed("redis-cli", "redis-tools");
    let mut quoted = output.split('`');
    let printed = quoted.find(|text| text.starts_with("redis-cli "));
    let printed = printed.unwrap_or_else(|| panic!("no command in:\n{output}"));
    let input = std::fs::File::open(directory(&[("input", input)]).join("input")).unwrap();
    run(command("sh").args(["-c", printed]).stdin(input)).passed();
}

/// Checks that a test gets database 1, and that its end removes both its key and its marker.
async fn assert_is_free(server: &RedisServer) {
    let test = DrivenTest::holding(server.url(), Here).await;
    test.run("SET own 1").await;
    assert_eq!(keys(server, 1).await, ["own"]);

    let output = test.finish().await;
    assert!(!output.contains(NOT_FLUSHED), "{output}");
    assert!(keys(server, 1).await.is_empty());
    assert!(keys(server, 0).await.is_empty());
}

async fn marker(server: &RedisServer) -> String {
    server.command(["GET", MARKER]).await.unwrap()
}

/// Kills a test, and waits until the server has noticed.
async fn kill(test: &DrivenTest, server: &RedisServer) {
    test.process.kill().await.unwrap();
    until("the end of the subscription", async || {
        let channels = server.command(["PUBSUB", "CHANNELS"]).await;
        channels.unwrap().is_empty()
    })
    .await;
}

#[peer_test(timetrap = "3m")]
async fn keys_stay_after_a_kill_until_the_user_runs_the_command() {
    let server = server_with_one_database().await;
    let killed = DrivenTest::holding(server.url(), Here).await;
    killed.run("SET own 1").await;
    kill(&killed, &server).await;
    DrivenTest::refused(server.url(), Here).await;
    assert_eq!(keys(&server, 1).await, ["own"]);

    // Redis 7 shares small integers, and so their idle times.
    command_in(&server, 1, "FLUSHDB").await;
    command_in(&server, 1, "MSET price 1999 stock 42").await;
    let output = DrivenTest::refused(server.url(), Here).await;
    says(&output, &["perhaps of a killed or disconnected test: 1"]);
    assert_eq!(keys(&server, 1).await, ["price", "stock"]);

    run_printed_command(&output, "");
    assert_is_free(&server).await;
}

#[peer_test(timetrap = "3m")]
async fn only_its_own_machine_frees_the_empty_database_of_a_killed_test() {
    let server = server_with_one_database().await;
    kill(&DrivenTest::holding(server.url(), Here).await, &server).await;
    assert_is_free(&server).await;

    let killed = DrivenTest::holding(server.url(), There).await;
    let pid = killed.process.os_pid().unwrap();
    kill(&killed, &server).await;
    let output = DrivenTest::refused(server.url(), Here).await;
    says(&output, &[&format!("process {pid} on ")]);
    run_printed_command(&output, "");
    assert_is_free(&server).await;
}

#[peer_test(timetrap = "3m")]
async fn a_paused_test_without_connections_keeps_its_database() -> peer::Result {
    let server = server_with_one_database().await;
    let paused = DrivenTest::holding(server.url(), Here).await;
    paused.process.pause().await?;
    kill_clients(&server, "pubsub").await;
    kill_clients(&server, "normal").await;

    DrivenTest::refused(server.url(), There).await;
    let waiting = DrivenTest::start(server.url(), Here).await;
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
    let paused = DrivenTest::holding(server.url(), Here).await;
    paused.run("SET own 1").await;
    paused.process.pause().await?;
    kill_clients(&server, "pubsub").await;

    DrivenTest::refused(server.url(), Here).await;
    DrivenTest::refused(server.url(), There).await;
    assert_eq!(keys(&server, 1).await, ["own"]);

    paused.process.resume().await?;
    run_printed_command(&paused.finish().await, "");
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
        let test = DrivenTest::holding(&url, Here).await;
        match lease_break {
            LostSubscription => kill_clients(&server, "pubsub").await,
            Restart => server.restart().await?,
            RemovedMarker => drop(server.command(["DEL", MARKER]).await?),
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
    let test = DrivenTest::holding(server.url(), Here).await;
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
        let first = DrivenTest::holding(server.url(), Here).await;
        first.process.pause().await?;
        server.restart().await?;

        let neighbour = DrivenTest::start(server.url(), Here).await;
        assert_eq!(neighbour.lease().await, LeaseOutcome::Waits);
        neighbour.process.kill().await?;
        let second = DrivenTest::holding(server.url(), There).await;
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

/// Forwards connections to `server`, and returns its own port. Before it forwards a request with
/// `word`, it waits twice at `gate`.
fn start_proxy(server: &RedisServer, word: &'static str, gate: Arc<Barrier>) -> u16 {
    let address = server.addr(server.port("db"));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for client in listener.incoming() {
            let mut client = client.unwrap();
            let mut upstream = TcpStream::connect(address).unwrap();
            let mut replies = upstream.try_clone().unwrap();
            let mut to_client = client.try_clone().unwrap();
            thread::spawn(move || io::copy(&mut replies, &mut to_client));

            let gate = Arc::clone(&gate);
            thread::spawn(move || {
                let mut buffer = [0; 4096];
                while let Ok(length @ 1..) = client.read(&mut buffer) {
                    if String::from_utf8_lossy(&buffer[..length]).contains(word) {
                        gate.wait();
                        gate.wait();
                    }
                    upstream.write_all(&buffer[..length])?;
                }
                upstream.shutdown(Shutdown::Both)
            });
        }
    });
    port
}

#[peer_test(timetrap = "3m")]
async fn a_break_between_the_last_check_and_the_flush_stops_the_flush() -> peer::Result {
    let server = server_with_one_database().await;
    let gate = Arc::new(Barrier::new(2));
    let port = start_proxy(&server, "FLUSHDB", Arc::clone(&gate));
    let test = DrivenTest::holding(&format!("redis://127.0.0.1:{port}"), Here).await;

    test.process.end_input()?;
    gate.wait();
    server.command(["DEL", MARKER]).await?;
    command_in(&server, 1, "SET stock 42").await;
    gate.wait();

    says(test.exited(0).await, &[NOT_FLUSHED]);
    assert_eq!(keys(&server, 1).await, ["stock"]);
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_key_that_arrives_just_before_the_lease_stays() {
    let server = server_with_one_database().await;
    let gate = Arc::new(Barrier::new(2));
    let port = start_proxy(&server, "\nSUBSCRIBE", Arc::clone(&gate));
    let test = DrivenTest::start(&format!("redis://127.0.0.1:{port}"), Here).await;

    let outcome = test.lease();
    gate.wait();
    command_in(&server, 1, "SET stock 42").await;
    gate.wait();

    assert_eq!(outcome.await, LeaseOutcome::Failed);
    test.exited(101).await;
    assert_eq!(keys(&server, 1).await, ["stock"]);
}

#[peer_test(timetrap = "3m")]
async fn the_marker_of_an_earlier_release_neither_blocks_nor_permits() -> peer::Result {
    let server = server_with_one_database().await;
    // Such a release flushes keys that have not been used after this time.
    server.command(["SET", MARKER, "9999999999"]).await?;
    command_in(&server, 1, "SET stock 42").await;
    DrivenTest::refused(server.url(), Here).await;
    assert_eq!(command_in(&server, 1, "DEL stock").await, "1");

    let test = DrivenTest::holding(server.url(), Here).await;
    assert!(marker(&server).await.parse::<u64>().is_err());
    test.run("SET own 1").await;
    kill_clients(&server, "pubsub").await;
    test.finish().await;
    assert!(marker(&server).await.parse::<u64>().is_err());
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_forbidden_command_removes_no_key() -> peer::Result {
    let server = server_with_one_database().await;
    let url = server.url().replace("//", "//o'neil:hush@");
    let permit = async |exception: &str| {
        let rules = "ACL SETUSER o'neil reset on >hush allkeys allchannels +@all";
        let words: Vec<&str> = rules.split(' ').chain([exception]).collect();
        server.command(words).await.unwrap();
    };
    for forbidden in ["multi", "watch", "set"] {
        permit(&format!("-{forbidden}")).await;
        says(DrivenTest::refused(&url, Here).await, &["NOPERM"]);
        assert!(keys(&server, 0).await.is_empty());
    }

    for forbidden in ["multi", "flushdb"] {
        permit("-eval").await;
        let test = DrivenTest::holding(&url, Here).await;
        test.run("SET own 1").await;
        let rule = format!("-{forbidden}");
        server.command(["ACL", "SETUSER", "o'neil", &rule]).await?;
        let output = test.finish().await;
        says(&output, &[NOT_FLUSHED, "NOPERM"]);
        assert!(!output.contains("hush"), "{output}");
        assert_eq!(keys(&server, 1).await, ["own"]);

        // The command must log in as that user.
        permit("-eval").await;
        server
            .command(["ACL", "SETUSER", "default", "-flushdb"])
            .await?;
        run_printed_command(&output, "hush\nhush\n");
        assert!(keys(&server, 1).await.is_empty());
        assert!(keys(&server, 0).await.is_empty());
    }
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_test_does_not_wait_for_its_own_database() {
    let server = redis_with_databases(2).start().await.unwrap();
    command_in(&server, 2, "SET stock 42").await;
    let test = DrivenTest::holding(server.url(), Here).await;
    test.run("SET own 1").await;

    assert_eq!(test.lease().await, LeaseOutcome::Failed);
    says(
        test.exited(101).await,
        &[
            "already holds these: 1",
            "unknown origin: 2",
            "-n 2 FLUSHDB",
        ],
    );
    assert!(keys(&server, 1).await.is_empty());
    assert_eq!(keys(&server, 2).await, ["stock"]);
}

#[peer_test(timetrap = "3m")]
async fn a_handle_that_outlives_its_test_keeps_its_keys() -> peer::Result {
    let server = server_with_one_database().await;
    let test = DrivenTest::holding(server.url(), Here).await;
    test.run("SET own 1").await;
    test.process.input("leak\n")?;

    let output = test.finish().await;
    assert_eq!(keys(&server, 1).await, ["own"]);
    run_printed_command(&output, "");
    assert_is_free(&server).await;
    Ok(())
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

    let test = DrivenTest::start(server.url(), Here).await;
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
    let holder = DrivenTest::holding(server.url(), Here).await;

    let script = r#"echo lease | "$@" >/dev/null 2>&1; exit"#;
    let mut runner = under_runner(&test_command(server.url(), Here), script);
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
