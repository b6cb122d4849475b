//! Kills origins while they start a container, a pod or a job.
//!
//! `HOSTS_ROUNDS` sets how many, and `HOSTS_SEED` chooses other delays. Many rounds need
//! `PEER_TIMETRAP_FACTOR`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use peer::prelude::*;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use support::*;

use crate::survivors::{host_of_variables, select};

/// Begins the line about a container, a pod or a job that is left. Nothing else reports it for a
/// killed origin.
pub(crate) const NOT_REMOVED: &str = "cannot remove";

const STARTED: &str = "the node has started";

pub(crate) fn seeded() -> StdRng {
    StdRng::seed_from_u64(std::env::var("HOSTS_SEED").map_or(1, |seed| seed.parse().unwrap()))
}

pub(crate) fn rounds() -> usize {
    std::env::var("HOSTS_ROUNDS").map_or(8, |rounds| rounds.parse().unwrap())
}

// busy: the moment of a kill is the input of these tests.
#[expect(clippy::disallowed_methods, reason = "see above")]
pub(crate) async fn pass(time: Duration) {
    tokio::time::sleep(time).await;
}

#[peer_test(crashes = "ignore")]
#[ignore = "run by the tests that kill origins"]
async fn driven() -> peer::Result {
    let _peer = ct_peer!({ on: host_of_variables()? }).await?;
    println!("{STARTED}");
    std::future::pending().await
}

/// A test process that starts one node, and waits.
pub(crate) struct Origin(Child);

impl Origin {
    pub(crate) fn spawn(
        host: &str,
        args: &[&str],
        set: impl Fn(&mut Command) -> &mut Command,
    ) -> peer::Result<Self> {
        let mut command = select(
            Command::new(std::env::current_exe()?),
            "kills::driven",
            host,
            args,
        );
        set(without_harness(&mut command));
        Self::spawn_command(command)
    }

    /// Spawns a command that runs the test [`driven`].
    pub(crate) fn spawn_command(mut command: Command) -> peer::Result<Self> {
        command
            .arg("--nocapture")
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Ok(Self(command.spawn()?))
    }

    /// Waits for its node. The time limit of its test ends the wait.
    pub(crate) fn started(mut self) -> Self {
        let (mut output, mut text) = (
            BufReader::new(self.0.stdout.as_mut().unwrap()),
            String::new(),
        );
        while !text.contains(STARTED) {
            assert_ne!(
                output.read_line(&mut text).unwrap(),
                0,
                "no node has started:\n{text}"
            );
        }
        self
    }

    /// Kills its descendants with this name. Returns how many there were.
    pub(crate) fn kill_clients(&self, name: &str) -> usize {
        let is_it = |pid: &u32| {
            std::fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|it| it.trim() == name)
        };
        let clients: Vec<_> = descendants(self.0.id()).into_iter().filter(is_it).collect();
        clients
            .iter()
            .for_each(|pid| crate::survivors::kill(*pid, rustix::process::Signal::KILL));
        clients.len()
    }

    /// Kills it, and waits for the cleanup: a guard holds its standard error.
    pub(crate) fn kill(mut self) -> Ran {
        self.0.kill().unwrap();
        Ran::new(&self.0.wait_with_output().unwrap())
    }
}

/// Kills one origin after its start, and others at random times of theirs. `list` prints what they
/// have created.
pub(crate) async fn nothing_remains(
    host: &str,
    args: &[&str],
    set: impl Fn(&mut Command) -> &mut Command,
    list: impl Fn() -> String,
) -> peer::Result {
    let begin = Instant::now();
    let first = Origin::spawn(host, args, &set)?.started();
    let (start, mut random) = (begin.elapsed(), seeded());
    assert_ne!(list(), "", "the list misses the host of a running node");
    first.kill();
    peer::comment(format!("{} kills; a start took {start:.1?}", rounds()));
    for _ in 1..rounds() {
        let origin = Origin::spawn(host, args, &set)?;
        pass(start.mul_f64(random.random())).await;
        let ran = origin.kill();
        assert!(
            ran.code.is_none() && !ran.stderr.contains(NOT_REMOVED),
            "{}",
            ran.text()
        );
    }
    // No event says that nothing more is being created.
    pass(Duration::from_secs(3)).await;
    becomes_empty(list).await
}

pub(crate) async fn becomes_empty(list: impl Fn() -> String) -> peer::Result {
    let is_empty = async || {
        Some(list())
            .filter(|left| !left.is_empty())
            .map_or(Ok(()), Err)
    };
    Ok(peer::eventually(DEADLINE, is_empty).await?)
}
