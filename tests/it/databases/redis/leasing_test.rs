//! Starts and controls test processes that lease the databases of an existing Redis server.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use peer::prelude::*;
use support::{DEADLINE, gone};

use crate::databases::subject_without_limit;

/// Part of the note of a test that waits for a database.
const WAITS: &str = "waits for a database";

/// The tests of one machine share their temporary directory, and so their lock files.
#[derive(Clone, Copy, Debug)]
pub(super) enum Machine {
    Here,
    There,
}

impl Machine {
    pub(super) fn temporary_directory(self) -> PathBuf {
        let directory = priv_dir().unwrap().join(format!("{self:?}"));
        fs::create_dir_all(&directory).unwrap();
        directory
    }
}

pub(super) fn test_command(url: &str, machine: Machine) -> Command {
    let mut command = subject_without_limit!("follows_its_input");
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

/// A process with a test that does what the lines of its input say.
pub(super) struct LeasingTest {
    pub(super) process: Peer,
}

impl LeasingTest {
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

    /// Makes the test send a Redis command to its database.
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

    /// Waits until the test has exited with this code, and returns its output.
    pub(super) async fn exited(&self, code: i32) -> String {
        assert_eq!(gone(&self.process).await, Reason::Exited(code));
        let lines = self.process.all_output();
        let lines: Vec<&str> = lines.iter().map(|line| line.text()).collect();
        lines.join("\n")
    }
}
