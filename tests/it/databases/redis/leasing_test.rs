//! An existing Redis server, and test processes that lease its databases one step at a time.

use std::path::PathBuf;
use std::process::Command;

use peer::prelude::*;
use peer::servers::{Redis, RedisServer, redis};
use support::installed::installed;
use support::*;

/// Part of the note of a test that waits for a database.
pub(super) const WAITS: &str = "waits for a database";

/// Takes a database for each line `lease` of its input, and sends other lines as commands to the
/// newest one. Keeps the handle for ever after `leak`. After `lease and cancel`, the next line
/// cancels the request.
#[peer_test(timetrap = "off")]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    println!("reading the input");
    let mut database = None;
    loop {
        let mut line = String::new();
        std::io::stdin().read_line(&mut line)?;
        match line.trim_end() {
            "" => return Ok(()),
            "lease" => {
                let new = redis().database().await?;
                println!("got database {}", new.number());
                database = Some(new);
            }
            "lease and cancel" => {
                let next_line = || std::io::stdin().read_line(&mut String::new());
                tokio::select! {
                    _ = redis().database() => panic!("the request has ended"),
                    _ = tokio::task::spawn_blocking(next_line) => {}
                }
                println!("has cancelled");
            }
            "leak" => std::mem::forget(database.clone()),
            command => {
                let words: Vec<&str> = command.split(' ').collect();
                let reply = database.as_ref().unwrap().command(words).await?;
                println!("has run `{command}`: {reply}");
            }
        }
    }
}

/// The tests of one machine share their temporary directory, and so their lock files.
#[derive(Clone, Copy, Debug)]
pub(super) enum Machine {
    Here,
    There,
}

impl Machine {
    pub(super) fn temporary_directory(self) -> PathBuf {
        let directory = priv_dir().unwrap().join(format!("{self:?}"));
        std::fs::create_dir_all(&directory).unwrap();
        directory
    }
}

/// Describes a server on which tests can lease the databases from 1 to `count`.
pub(super) fn redis_with_databases(count: u16) -> Redis {
    installed("redis-server", "redis-server");
    redis().setting("databases", count + 1)
}

/// Runs a command in a database, without becoming a client of that database.
pub(super) async fn command_in(server: &RedisServer, number: u16, command: &str) -> String {
    let script = format!("redis.call('SELECT', {number}) return redis.call(unpack(ARGV))");
    let mut words = vec!["EVAL", &script, "0"];
    words.extend(command.split(' '));
    server.command(words).await.unwrap()
}

/// Returns the keys of a database, sorted. This does not change their idle times.
pub(super) async fn keys(server: &RedisServer, number: u16) -> Vec<String> {
    let reply = command_in(server, number, "KEYS *").await;
    let mut keys: Vec<String> = reply.lines().map(str::to_owned).collect();
    keys.sort();
    keys
}

/// Ends all connections of a kind: `pubsub` or `normal`. Returns their number.
pub(super) async fn kill_clients(server: &RedisServer, kind: &str) -> usize {
    let words = ["CLIENT", "KILL", "TYPE", kind];
    server.command(words).await.unwrap().parse().unwrap()
}

pub(super) fn test_command(url: &str, machine: Machine) -> Command {
    let mut command = driven!("driven", unhurried);
    command.env("PEER_REDIS_URL", url);
    command.env("TMPDIR", machine.temporary_directory());
    command
}

/// What a test does when it asks for a database.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum LeaseOutcome {
    Leased(u16),
    Waits,
    Failed,
}

/// A process that runs [`driven`].
pub(super) struct DrivenTest {
    pub(super) process: Peer,
}

impl DrivenTest {
    /// Starts a test that has not yet asked for a database.
    pub(super) async fn start(url: &str, machine: Machine) -> Self {
        let options = StartOptions::from(test_command(url, machine))
            .input(Input::Fed)
            .ready(Ready::Line("reading the input"));
        let process = ct_peer!(options).await.unwrap();
        Self { process }
    }

    /// Starts a test that gets database 1.
    pub(super) async fn holding(url: &str, machine: Machine) -> Self {
        let test = Self::start(url, machine).await;
        assert_eq!(test.lease().await, LeaseOutcome::Leased(1));
        test
    }

    /// Runs a test that fails without waiting for a database, and returns its output.
    pub(super) async fn refused(url: &str, machine: Machine) -> String {
        let test = Self::start(url, machine).await;
        assert_eq!(test.lease().await, LeaseOutcome::Failed);
        test.exited(101).await
    }

    /// Asks for a database. The request leaves before the future is polled.
    pub(super) fn lease(&self) -> impl Future<Output = LeaseOutcome> + use<> {
        let is_answer = |line: &str| line.contains("got database ") || line.contains(WAITS);
        let answer = self.process.wait_for_line(is_answer).from_now();
        self.process.input("lease\n").unwrap();
        async move {
            let line = match answer.timeout(DEADLINE).await {
                Ok(line) => line,
                Err(error) if error.is_noproc() => return LeaseOutcome::Failed,
                Err(error) => panic!("{error}"),
            };
            match line.text().split_once("got database ") {
                Some((_, number)) => LeaseOutcome::Leased(number.parse().unwrap()),
                None => LeaseOutcome::Waits,
            }
        }
    }

    pub(super) async fn run(&self, command: &str) {
        let reply = self.process.wait_for_line("has run `").from_now();
        self.process.input(format!("{command}\n")).unwrap();
        reply.timeout(DEADLINE).await.unwrap();
    }

    /// Kills a test that has asked for a database, unless it has just been refused one.
    pub(super) async fn kill_unless_refused(&self) {
        // The kill fails if the process has exited.
        let _ = self.process.kill().await;
        let reason = gone(&self.process).await;
        assert!(!matches!(reason, Reason::Exited(code) if code != 101));
    }

    /// Lets the test pass, and returns its output.
    pub(super) async fn finish(&self) -> String {
        self.process.end_input().unwrap();
        self.exited(0).await
    }

    pub(super) async fn exited(&self, code: i32) -> String {
        assert_eq!(gone(&self.process).await, Reason::Exited(code));
        let lines = self.process.all_output();
        let lines: Vec<&str> = lines.iter().map(|line| line.text()).collect();
        lines.join("\n")
    }
}
