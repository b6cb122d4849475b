//! Redis as a program: a real server that is ready in three ways, and is killed while a client
//! writes.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::mpsc::{self, Sender};
use std::thread;

use peer::prelude::*;
use support::installed::{installed, working_in};
use support::programs::patient;
use support::redis_program::{Client, redis, start_crashing};
use support::*;

#[track_caller]
fn assert_no_process_in(folder: &Folder) {
    let left = working_in(&folder.path(""));
    assert!(left.is_empty(), "{left:?}");
}

#[peer_test]
async fn redis_is_ready_when_it_says_so_or_listens_or_answers() -> peer::Result {
    let folder = Folder::new();
    let port = free_port()?;
    let redis_cli = installed("redis-cli", "redis-tools");
    let ping = format!("[ $({} -p {port} ping) = PONG ]", redis_cli.display());

    for ready in [
        Ready::Line("Ready to accept"),
        Ready::Tcp(port),
        Ready::Probe(("sh", ["-c", &ping])),
    ] {
        let server = peer::start_link(redis(&folder, port).ready(ready.clone())).await?;
        let mut client = Client::connect(port).unwrap_or_else(|error| panic!("{ready}: {error}"));
        let answer = client.ask("PING")?;
        // A server that listens may still be loading its data.
        let is_loading = ready == Ready::Tcp(port) && answer.starts_with("-LOADING");
        if !is_loading {
            assert_eq!(answer, "+PONG", "{ready}");
        }
        assert!(!working_in(&folder.path("")).is_empty());

        server.stop().await?;
        // The name of the signal follows "Received", unless Redis is still loading its data.
        says(last_words(&server).await, &["Received ", "bye bye"]);
        assert_no_process_in(&folder);
        can_bind(port)?;
    }
    Ok(())
}

#[peer_test]
async fn a_redis_that_cannot_start_says_why() -> peer::Result {
    let folder = Folder::new();
    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let options = redis(&folder, taken.local_addr()?.port());

    let error = refused(peer::start_link(patient(options))).await;
    assert_eq!(error.down_reason(), Some(&Reason::Exited(1)), "{error}");
    assert!(error.is_boot_failed(), "{error}");
    says(&error, &["redis-server", "Address already in use"]);
    Ok(())
}

/// Writes one key after the other, and sends each acknowledged one to `progress`. Returns the first
/// key without an acknowledgement, which the server may have written, too.
fn write_until_killed(mut client: Client, first_key: u32, progress: &Sender<u32>) -> u32 {
    let mut key = first_key;
    while let Ok(reply) = client.ask(&format!("SET key{key} value{key}")) {
        assert_eq!(reply, "+OK");
        // The receiver is gone if the test has failed.
        let _ = progress.send(key);
        key += 1;
    }
    key
}

#[peer_test]
async fn acknowledged_redis_writes_survive_a_kill() -> peer::Result {
    const WRITES_BEFORE_KILL: u32 = 300;

    let folder = Folder::new();
    let port = free_port()?;
    let server = peer::start_link(redis(&folder, port)).await?;
    let mut acknowledged = 0;

    for round in 1..=3 {
        let client = Client::connect(port)?;
        let (progress, written) = mpsc::channel();
        let first_key = acknowledged;
        let writer = thread::spawn(move || write_until_killed(client, first_key, &progress));
        while written.recv_timeout(DEADLINE)? < first_key + WRITES_BEFORE_KILL {}

        if round == 1 {
            signal("KILL", server.os_pid().unwrap());
        } else {
            server.kill().await?;
        }
        assert_eq!(gone(&server).await, Reason::Killed(9));
        assert_no_process_in(&folder);
        acknowledged = writer.join().unwrap();
        assert!(acknowledged > first_key + WRITES_BEFORE_KILL);

        server.restart().await?;
        let mut client = Client::connect(port)?;
        for key in 0..acknowledged {
            let found = client.get(&format!("key{key}"))?;
            let expected = Some(format!("value{key}"));
            assert_eq!(found, expected, "round {round}, of {acknowledged} keys");
        }
    }
    Ok(server.stop().await?)
}

#[peer_test]
async fn a_paused_redis_does_not_answer_and_loses_nothing() -> peer::Result {
    let folder = Folder::new();
    let port = free_port()?;
    let server = peer::start_link(redis(&folder, port)).await?;
    let mut client = Client::connect(port)?;
    assert_eq!(client.ask("SET key value")?, "+OK");

    server.pause().await?;
    client.set_timeout(SHORT)?;
    assert!(client.ask("GET key").is_err());

    client.set_timeout(DEADLINE)?;
    server.resume().await?;
    assert_eq!(client.read_line()?, "$5");
    assert_eq!(client.read_line()?, "value");

    // A paused server stops like any other.
    server.pause().await?;
    server.stop().await?;
    says(last_words(&server).await, &["bye bye"]);
    Ok(())
}

#[peer_test]
fn a_server_that_is_still_reporting_its_crash_is_listed_as_down() {
    installed("redis-server", "redis-server");
    let ran = run(&mut under_main!("ends_during_a_crash")).failed();
    ran.says(&[&format!(": {}", PeerState::Down(Reason::Killed(11)))]);
}

#[peer_test]
async fn a_kill_does_not_hide_a_crash_that_redis_is_still_reporting() -> peer::Result {
    let folder = Folder::new();
    let server = start_crashing(&folder).await?;

    let error = server.kill().await.unwrap_err();
    assert_eq!(error.down_reason(), Some(&Reason::Killed(11)));
    assert_eq!(server.gone().await, Reason::Killed(11));
    Ok(())
}
