//! Changes of the server just before a request of a test arrives. A proxy holds the request back.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Barrier};
use std::thread;

use peer::prelude::*;
use peer::servers::RedisServer;
use support::{DEADLINE, says, until};

use super::{MARKER, NOT_FLUSHED, server_with_one_database, wait_until_unsubscribed};
use crate::databases::redis::leasing_test::Machine::Here;
use crate::databases::redis::leasing_test::{LeaseOutcome, LeasingTest};
use crate::databases::redis::{command_in, keys, redis_with_databases};

/// Part of the request that writes the first marker: the end of the key, and an empty old value.
const FIRST_MARKER_REQUEST: &str = "peer:lease:1\r\n$0\r\n";

/// Forwards connections to a server, and holds back each request that contains a certain text.
struct Proxy {
    url: String,
    /// The proxy waits here twice: when a request has arrived, and before it forwards that request.
    gate: Arc<Barrier>,
}

impl Proxy {
    fn start(server: &RedisServer, held_text: &'static str) -> Self {
        let address = server.addr(server.port("db"));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let gate = Arc::new(Barrier::new(2));
        let proxy = Self {
            url: format!("redis://{}", listener.local_addr().unwrap()),
            gate: Arc::clone(&gate),
        };

        thread::spawn(move || {
            for client in listener.incoming() {
                let client = client.unwrap();
                let upstream = TcpStream::connect(address).unwrap();
                let mut replies = upstream.try_clone().unwrap();
                let mut to_client = client.try_clone().unwrap();
                thread::spawn(move || io::copy(&mut replies, &mut to_client));

                let gate = Arc::clone(&gate);
                thread::spawn(move || forward_requests(client, upstream, held_text, &gate));
            }
        });
        proxy
    }

    /// Waits until the proxy holds a request. [`Self::release_request`] must follow.
    fn wait_for_request(&self) {
        self.gate.wait();
    }

    fn release_request(&self) {
        self.gate.wait();
    }

    fn pass_one_request(&self) {
        self.wait_for_request();
        self.release_request();
    }
}

fn forward_requests(
    mut client: TcpStream,
    mut upstream: TcpStream,
    held_text: &str,
    gate: &Barrier,
) -> io::Result<()> {
    let mut buffer = [0; 4096];
    while let Ok(length @ 1..) = client.read(&mut buffer) {
        let request = &buffer[..length];
        if String::from_utf8_lossy(request).contains(held_text) {
            gate.wait();
            gate.wait();
        }
        upstream.write_all(request)?;
    }
    upstream.shutdown(Shutdown::Both)
}

#[peer_test(timetrap = "3m")]
async fn a_break_between_the_last_check_and_the_flush_stops_the_flush() -> peer::Result {
    for lease_break in [&["DEL", MARKER][..], &["SWAPDB", "1", "2"]] {
        let server = redis_with_databases(2).start().await?;
        let proxy = Proxy::start(&server, "FLUSHDB");
        let test = LeasingTest::holding(&format!("{}/2", proxy.url), Here).await;

        test.process.end_input()?;
        proxy.wait_for_request();
        server.command(lease_break).await?;
        command_in(&server, 1, "SET stock 42").await;
        proxy.release_request();

        says(test.exited(0).await, &[NOT_FLUSHED]);
        assert_eq!(keys(&server, 1).await, ["stock"], "{lease_break:?}");
    }
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_request_that_is_cancelled_as_it_wins_leaves_no_marker() -> peer::Result {
    let server = server_with_one_database().await;
    let proxy = Proxy::start(&server, FIRST_MARKER_REQUEST);
    let test = LeasingTest::start(&proxy.url, Here).await;

    test.process.input("lease and cancel\n")?;
    proxy.wait_for_request();
    test.process.input("now\n")?;
    let cancelled = test.process.wait_for_line("has cancelled");
    cancelled.timeout(DEADLINE).await?;
    proxy.release_request();

    wait_until_unsubscribed(&server).await;
    let statistics = server.command(["INFO", "commandstats"]).await?;
    says(statistics, &["cmdstat_set:"]);
    assert!(keys(&server, 0).await.is_empty());
    test.finish().await;
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn an_error_at_the_start_of_a_lease_leaves_no_marker() -> peer::Result {
    let server = server_with_one_database().await;
    let proxy = Proxy::start(&server, FIRST_MARKER_REQUEST);
    let test = LeasingTest::start(&proxy.url, Here).await;

    let outcome = test.lease();
    proxy.wait_for_request();
    server
        .command(["ACL", "SETUSER", "default", "-dbsize"])
        .await?;
    proxy.release_request();

    assert_eq!(outcome.await, LeaseOutcome::Failed);
    says(test.exited(101).await, &["`DBSIZE`"]);
    assert!(keys(&server, 0).await.is_empty());
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_key_that_arrives_just_before_the_lease_stays() {
    let server = server_with_one_database().await;
    let proxy = Proxy::start(&server, FIRST_MARKER_REQUEST);
    let test = LeasingTest::start(&proxy.url, Here).await;

    let outcome = test.lease();
    proxy.wait_for_request();
    command_in(&server, 1, "SET stock 42").await;
    proxy.release_request();

    assert_eq!(outcome.await, LeaseOutcome::Failed);
    test.exited(101).await;
    assert_eq!(keys(&server, 1).await, ["stock"]);
}

#[peer_test(timetrap = "3m")]
async fn a_slow_script_breaks_no_lease() -> peer::Result {
    let builder = redis_with_databases(1).setting("busy-reply-threshold", 1);
    let server = builder.start().await?;
    let proxy = Proxy::start(&server, "PING");
    let test = LeasingTest::holding(&proxy.url, Here).await;
    test.run("SET own 1").await;

    let mut script = TcpStream::connect(server.addr(server.port("db")))?;
    script.write_all(b"EVAL \"while true do end\" 0\r\n")?;
    until("a busy server", async || {
        server.command(["PING"]).await.is_err()
    })
    .await;
    proxy.pass_one_request();
    proxy.pass_one_request();

    // The test also ends while the server is busy.
    test.process.end_input()?;
    for _ in 0..5 {
        proxy.pass_one_request();
    }
    server.command(["SCRIPT", "KILL"]).await?;
    thread::spawn(move || {
        loop {
            proxy.pass_one_request();
        }
    });

    let output = test.exited(0).await;
    assert!(!output.contains(NOT_FLUSHED), "{output}");
    assert!(keys(&server, 1).await.is_empty());
    Ok(())
}
