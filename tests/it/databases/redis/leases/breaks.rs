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

/// Runs the command that a test has printed, and returns its output. `input` answers its prompt.
fn run_printed_command(output: &str, input: &str) -> String {
    installed("redis-cli", "redis-tools");
    let mut quoted = output.split('`');
    let printed = quoted.find(|text| text.starts_with("redis-cli "));
    let printed = printed.unwrap_or_else(|| panic!("no command in:\n{output}"));
    let input = std::fs::File::open(directory(&[("input", input)]).join("input")).unwrap();
    let ran = run(command("sh").args(["-c", printed]).stdin(input)).passed();
    ran.text().to_string()
}

/// Gives the user `o'neil` all permissions apart from `exceptions`, and returns its URL.
async fn restricted_url(server: &RedisServer, exceptions: &str) -> String {
    let rules = format!("ACL SETUSER o'neil reset on >hush allkeys allchannels +@all {exceptions}");
    let words: Vec<&str> = rules.split_whitespace().collect();
    server.command(words).await.unwrap();
    server.url().replace("//", "//o'neil:hush@")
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
    wait_until_unsubscribed(server).await;
}

async fn wait_until_unsubscribed(server: &RedisServer) {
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

    let output = DrivenTest::refused(server.url(), Here).await;
    says(&output, &["have lost their leases: 1"]);
    assert!(!output.contains("redis-cli"), "{output}");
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
            LostSubscription => assert_ne!(kill_clients(&server, "pubsub").await, 0),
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
    for lease_break in [&["DEL", MARKER][..], &["SWAPDB", "1", "2"]] {
        let server = redis_with_databases(2).start().await?;
        let gate = Arc::new(Barrier::new(2));
        let port = start_proxy(&server, "FLUSHDB", Arc::clone(&gate));
        let test = DrivenTest::holding(&format!("redis://127.0.0.1:{port}/2"), Here).await;

        test.process.end_input()?;
        gate.wait();
        server.command(lease_break).await?;
        command_in(&server, 1, "SET stock 42").await;
        gate.wait();

        says(test.exited(0).await, &[NOT_FLUSHED]);
        assert_eq!(keys(&server, 1).await, ["stock"], "{lease_break:?}");
    }
    Ok(())
}

/// Part of the request that writes the first marker: the end of the key, and an empty old value.
const FIRST_MARKER_REQUEST: &str = "peer:lease:1\r\n$0\r\n";

#[peer_test(timetrap = "3m")]
async fn a_request_that_is_cancelled_as_it_wins_leaves_no_marker() -> peer::Result {
    let server = server_with_one_database().await;
    let gate = Arc::new(Barrier::new(2));
    let port = start_proxy(&server, FIRST_MARKER_REQUEST, Arc::clone(&gate));
    let test = DrivenTest::start(&format!("redis://127.0.0.1:{port}"), Here).await;

    test.process.input("lease and cancel\n")?;
    gate.wait();
    test.process.input("now\n")?;
    let cancelled = test.process.wait_for_line("has cancelled");
    cancelled.timeout(DEADLINE).await?;
    gate.wait();

    wait_until_unsubscribed(&server).await;
    says(
        server.command(["INFO", "commandstats"]).await?,
        &["cmdstat_set:"],
    );
    assert!(keys(&server, 0).await.is_empty());
    test.finish().await;
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn an_error_at_the_start_of_a_lease_leaves_no_marker() -> peer::Result {
    let server = server_with_one_database().await;
    let gate = Arc::new(Barrier::new(2));
    let port = start_proxy(&server, FIRST_MARKER_REQUEST, Arc::clone(&gate));
    let test = DrivenTest::start(&format!("redis://127.0.0.1:{port}"), Here).await;

    let outcome = test.lease();
    gate.wait();
    server
        .command(["ACL", "SETUSER", "default", "-dbsize"])
        .await?;
    gate.wait();

    assert_eq!(outcome.await, LeaseOutcome::Failed);
    says(test.exited(101).await, &["`DBSIZE`"]);
    assert!(keys(&server, 0).await.is_empty());
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_key_that_arrives_just_before_the_lease_stays() {
    let server = server_with_one_database().await;
    let gate = Arc::new(Barrier::new(2));
    let port = start_proxy(&server, FIRST_MARKER_REQUEST, Arc::clone(&gate));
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
    for forbidden in ["-subscribe", "-dbsize", "-set"] {
        let url = restricted_url(&server, forbidden).await;
        says(DrivenTest::refused(&url, Here).await, &["Redis refused"]);
        assert!(keys(&server, 0).await.is_empty());
    }

    for forbidden in ["-eval", "-flushdb"] {
        let url = restricted_url(&server, "").await;
        let test = DrivenTest::holding(&url, Here).await;
        test.run("SET own 1").await;
        restricted_url(&server, forbidden).await;
        let output = test.finish().await;
        says(&output, &[NOT_FLUSHED, "Redis refused"]);
        assert!(!output.contains("hush"), "{output}");
        run_printed_command(&output, "hush\n");
        assert_eq!(keys(&server, 1).await, ["own"]);
        assert_eq!(keys(&server, 0).await, [MARKER]);

        // The command must log in as that user.
        restricted_url(&server, "").await;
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
        let url = restricted_url(&server, exceptions).await;
        let test = DrivenTest::holding(&url, Here).await;
        test.run("SET app:own 1").await;
        assert!(keys(&server, 0).await.is_empty());
        let waiting = DrivenTest::start(&url, There).await;
        assert_eq!(waiting.lease().await, LeaseOutcome::Waits);

        test.finish().await;
        says(waiting.finish().await, &["got database 1"]);
        assert!(keys(&server, 1).await.is_empty(), "{exceptions}");
    }

    let url = restricted_url(&server, "resetkeys ~app:*").await;
    let test = DrivenTest::holding(&url, Here).await;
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
    let url = restricted_url(&server, "").await;
    let output = DrivenTest::refused(&url, Here).await;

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

#[peer_test(timetrap = "3m")]
async fn a_repeated_command_spares_the_next_test() {
    let server = server_with_one_database().await;
    command_in(&server, 1, "SET left 1").await;
    let output = DrivenTest::refused(server.url(), Here).await;
    run_printed_command(&output, "");

    let test = DrivenTest::holding(server.url(), Here).await;
    test.run("SET own 1").await;
    says(run_printed_command(&output, ""), &["in use"]);
    assert_eq!(keys(&server, 1).await, ["own"]);
    test.finish().await;
    assert!(keys(&server, 1).await.is_empty());
}

#[peer_test(timetrap = "3m")]
async fn another_search_does_not_count_as_a_running_test() -> peer::Result {
    let server = server_with_one_database().await;
    let killed = DrivenTest::holding(server.url(), Here).await;
    killed.run("SET own 1").await;
    kill(&killed, &server).await;

    // A search holds this lock while it examines a database with keys.
    let mut files = std::fs::read_dir(Here.temporary_directory())?.map(|file| file.unwrap().path());
    let lock = files.find(|path| path.to_string_lossy().ends_with("-1.lock"));
    let lock = std::fs::File::open(lock.unwrap())?;
    rustix::fs::flock(&lock, rustix::fs::FlockOperation::LockShared)?;

    run_printed_command(&DrivenTest::refused(server.url(), Here).await, "");
    assert!(keys(&server, 1).await.is_empty());
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_slow_script_breaks_no_lease() -> peer::Result {
    let builder = redis_with_databases(1).setting("busy-reply-threshold", 1);
    let server = builder.start().await?;
    let gate = Arc::new(Barrier::new(2));
    let port = start_proxy(&server, "PING", Arc::clone(&gate));
    let test = DrivenTest::holding(&format!("redis://127.0.0.1:{port}"), Here).await;
    test.run("SET own 1").await;

    let mut script = TcpStream::connect(server.addr(server.port("db")))?;
    script.write_all(b"EVAL \"while true do end\" 0\r\n")?;
    until("a busy server", async || {
        server.command(["PING"]).await.is_err()
    })
    .await;
    let pass_ping = || (gate.wait(), gate.wait());
    pass_ping();
    pass_ping();

    // The test also ends while the server is busy.
    test.process.end_input()?;
    for _ in 0..5 {
        pass_ping();
    }
    server.command(["SCRIPT", "KILL"]).await?;
    thread::spawn(move || {
        loop {
            gate.wait();
        }
    });

    let output = test.exited(0).await;
    assert!(!output.contains(NOT_FLUSHED), "{output}");
    assert!(keys(&server, 1).await.is_empty());
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_test_that_fills_the_memory_still_flushes() -> peer::Result {
    let builder = redis_with_databases(2).setting("maxmemory", "8mb");
    let server = builder.setting("appendonly", "no").start().await?;
    let fill_memory = async || {
        let test = DrivenTest::start(server.url(), Here).await;
        assert_eq!(test.lease().await, LeaseOutcome::Leased(2));
        test.run("SETRANGE own 16000000 x").await;
        says(
            server.command(["SET", "a", "1"]).await.unwrap_err(),
            &["OOM"],
        );
        test
    };

    let test = fill_memory().await;
    let waiting = DrivenTest::start(server.url(), Here).await;
    assert_eq!(waiting.lease().await, LeaseOutcome::Waits);
    test.finish().await;
    says(waiting.finish().await, &["got database"]);
    assert!(keys(&server, 2).await.is_empty());

    kill(&fill_memory().await, &server).await;
    let output = DrivenTest::refused(server.url(), Here).await;
    says(&output, &["the memory is full: 1", "`maxmemory`"]);
    run_printed_command(&output, "");
    assert!(keys(&server, 2).await.is_empty());
    assert!(keys(&server, 0).await.is_empty());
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
            "needs database 2",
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
