//! redis as a node: a real server, ready in three ways, and killed while a client writes.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;

use peer::prelude::*;
use support::installed::{installed, working_in};
use support::*;

use crate::patient;

fn redis(folder: &Folder, port: u16) -> StartOptions {
    StartOptions::new()
        .name(ct_peer_name!())
        .program(installed("redis-server", "redis-server"))
        // redis acknowledges a write only after it is on the disk.
        .args([
            "--appendonly",
            "yes",
            "--appendfsync",
            "always",
            "--port",
            &port.to_string(),
            "--bind",
            "127.0.0.1",
        ])
        .current_dir(folder.path(""))
}

/// A connection that sends one command at a time.
struct Client(BufReader<TcpStream>);

impl Client {
    fn connect(port: u16) -> std::io::Result<Self> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        stream.set_read_timeout(Some(DEADLINE))?;
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Sends a command. Returns the first line of the reply.
    fn ask(&mut self, command: &str) -> std::io::Result<String> {
        self.0
            .get_mut()
            .write_all(format!("{command}\r\n").as_bytes())?;
        self.line()
    }

    fn line(&mut self) -> std::io::Result<String> {
        let mut line = String::new();
        if self.0.read_line(&mut line)? == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        Ok(line.trim_end().to_owned())
    }

    fn get(&mut self, key: &str) -> std::io::Result<Option<String>> {
        if self.ask(&format!("GET {key}"))? == "$-1" {
            Ok(None)
        } else {
            self.line().map(Some)
        }
    }
}

#[peer_test]
async fn redis_is_ready_when_it_says_so_or_listens_or_answers() -> peer::Result {
    let folder = Folder::new();
    let port = peer::free_port().unwrap();
    let ping = format!(
        "[ $({} -p {port} ping) = PONG ]",
        installed("redis-cli", "redis-tools").display()
    );
    for ready in [
        Ready::Line("Ready to accept"),
        Ready::Tcp(port),
        Ready::Probe(("sh", ["-c", &ping])),
    ] {
        let server = peer::start_link(redis(&folder, port).ready(ready.clone())).await?;
        let mut client = Client::connect(port).unwrap_or_else(|error| panic!("{ready}: {error}"));
        // A server that listens may still be loading its data.
        let answer = client.ask("PING")?;
        assert!(
            answer == "+PONG" || ready == Ready::Tcp(port) && answer.starts_with("-LOADING"),
            "{ready}: {answer}"
        );
        assert!(!working_in(&folder.path("")).is_empty());
        server.stop().await?;
        // It names the signal unless it is still loading its data.
        says(last_words(&server).await, &["Received ", "bye bye"]);
        assert_eq!(working_in(&folder.path("")), <[String; 0]>::default());
        can_bind(port)?;
    }
    Ok(())
}

#[peer_test]
async fn a_redis_that_cannot_start_says_why() {
    let folder = Folder::new();
    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let options =
        redis(&folder, taken.local_addr().unwrap().port()).ready(Ready::Line("Ready to accept"));
    let error = refused(peer::start_link(patient(options))).await;
    assert_eq!(error.down_reason(), Some(&Reason::Exited(1)), "{error}");
    assert!(error.is_boot_failed(), "{error}");
    says(&error, &["redis-server", "Address already in use"]);
}

#[peer_test]
async fn acknowledged_redis_writes_survive_a_kill() -> peer::Result {
    let folder = Folder::new();
    let port = peer::free_port().unwrap();
    let server =
        peer::start_link(redis(&folder, port).ready(Ready::Line("Ready to accept"))).await?;
    let mut acknowledged = 0;
    for round in 1..=3 {
        let mut client = Client::connect(port)?;
        let (progress, written) = std::sync::mpsc::channel();
        let first = acknowledged;
        let writer = thread::spawn(move || {
            for key in first.. {
                match client.ask(&format!("SET key{key} value{key}")) {
                    Ok(reply) => assert_eq!(reply, "+OK"),
                    // The server may have written this key without acknowledging it.
                    Err(_) => return key,
                }
                // The result does not matter: after the kill, the test no longer counts.
                let _ = progress.send(key);
            }
            unreachable!()
        });
        while written.recv_timeout(DEADLINE)? < first + 300 {}
        match round {
            1 => signal("KILL", server.os_pid().unwrap()),
            _ => server.kill().await?,
        }
        assert_eq!(gone(&server).await, Reason::Killed(9));
        assert_eq!(working_in(&folder.path("")), <[String; 0]>::default());
        acknowledged = writer.join().unwrap();
        assert!(acknowledged > first + 300);
        server.restart().await?;
        let mut client = Client::connect(port)?;
        for key in 0..acknowledged {
            let found = client.get(&format!("key{key}"))?;
            assert_eq!(
                found,
                Some(format!("value{key}")),
                "round {round}, of {acknowledged}"
            );
        }
    }
    server.stop().await?;
    Ok(())
}

#[peer_test]
async fn a_paused_redis_does_not_answer_and_loses_nothing() -> peer::Result {
    let folder = Folder::new();
    let port = peer::free_port().unwrap();
    let server =
        peer::start_link(redis(&folder, port).ready(Ready::Line("Ready to accept"))).await?;
    let mut client = Client::connect(port)?;
    assert_eq!(client.ask("SET key value")?, "+OK");
    server.pause().await?;
    client.0.get_ref().set_read_timeout(Some(SHORT))?;
    assert!(client.ask("GET key").is_err());
    client.0.get_ref().set_read_timeout(Some(DEADLINE))?;
    server.resume().await?;
    assert_eq!(
        (client.line()?, client.line()?),
        ("$5".to_owned(), "value".to_owned())
    );
    // A paused server stops like any other.
    server.pause().await?;
    server.stop().await?;
    says(last_words(&server).await, &["bye bye"]);
    Ok(())
}

/// redis handles its crash with `SA_NODEFER`, and computes a long report.
async fn crashing(folder: &Folder) -> peer::Result<Peer> {
    let port = peer::free_port()?;
    let server = ct_peer!(
        redis(folder, port)
            .arg("--enable-debug-command")
            .arg("yes")
            .ready(Ready::Line("Ready to accept"))
    )
    .await?;
    let mut client = Client::connect(port)?;
    client.0.get_mut().write_all(b"DEBUG SEGFAULT\r\n")?;
    server
        .wait_for_line("BUG REPORT START")
        .timeout(DEADLINE)
        .await?;
    Ok(server)
}

#[peer_test]
#[ignore = "run by `a_server_that_is_still_reporting_its_crash_is_listed_as_down`"]
async fn driven_ends_during_a_crash() -> peer::Result {
    crashing(&Folder::new()).await.map(drop)
}

#[peer_test]
async fn a_server_that_is_still_reporting_its_crash_is_listed_as_down() {
    installed("redis-server", "redis-server");
    let ran = run(&mut driven!("driven_ends_during_a_crash")).failed();
    ran.says(&[&format!(": {}", peer::PeerState::Down(Reason::Killed(11)))]);
}

#[peer_test]
async fn a_kill_does_not_hide_a_crash_that_redis_is_still_reporting() -> peer::Result {
    let folder = Folder::new();
    let server = crashing(&folder).await?;
    assert_eq!(
        server.kill().await.unwrap_err().down_reason(),
        Some(&Reason::Killed(11))
    );
    assert_eq!(server.gone().await, Reason::Killed(11));
    Ok(())
}
