//! Checks that nothing survives that a node on another host has started, whatever ends first: the
//! test, the origin, the connection, or a process on the host.
//!
//! `HOSTS_ROUNDS=1000` runs that many random cases, instead of each case once.

use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rand::RngExt;
use rustix::process::Signal;
use support::hosts::{CHILDREN_SCRIPT, HostSpec, SLEEPING_CHILDREN};
use support::sshd::FIRST_USER_ID;
use support::{DEADLINE, Harness, children, parent, processes};

use super::kills::{requested_rounds, seeded_rng};
use super::origin::signal_if_alive;
use super::subjects::direct_subject_on;

/// How long the cleanup may take. Only the heartbeat may reveal a lost connection.
const CLEANUP_LIMIT: Duration = Duration::from_secs(20);

const CONCURRENT_CASES: usize = 4;

/// What ends first. The test ends in order, and each process by SIGKILL.
#[derive(Clone, Copy, Debug)]
enum FirstToEnd {
    Test,
    Origin,
    /// The program on this machine that connects to the host.
    Launcher,
    /// The session of the server on the host.
    Session,
    Relay,
    Keeper,
    Node,
    /// The origin, after a signal has stopped the node.
    OriginOfStoppedNode,
}

impl FirstToEnd {
    const ALL: [Self; 8] = [
        Self::Test,
        Self::Origin,
        Self::Launcher,
        Self::Session,
        Self::Relay,
        Self::Keeper,
        Self::Node,
        Self::OriginOfStoppedNode,
    ];

    /// Ends it. `shell` is the child of the node that has started the other children.
    fn end(self, origin: &mut Child, shell: u32) {
        let node = parent(shell).unwrap();
        let keeper = parent(node).unwrap();
        let relay = parent(keeper).unwrap();
        let kill = |pid| signal_if_alive(pid, Signal::KILL);
        match self {
            Self::Test => drop(origin.stdin.take()),
            Self::Origin => kill(origin.id()),
            Self::Launcher => {
                let keeper_of_origin = children(origin.id())[0];
                kill(children(keeper_of_origin)[0]);
            }
            Self::Session => kill(parent(relay).unwrap()),
            Self::Relay => kill(relay),
            Self::Keeper => kill(keeper),
            Self::Node => kill(node),
            Self::OriginOfStoppedNode => {
                signal_if_alive(node, Signal::STOP);
                kill(origin.id());
            }
        }
    }
}

#[derive(Clone)]
struct Case {
    host: HostSpec,
    first_to_end: FirstToEnd,
}

impl Case {
    /// Returns how long the cleanup took. Fails if a process is left after [`CLEANUP_LIMIT`].
    async fn run(self) -> peer::Result<Duration> {
        // No other test sleeps for this time, so it identifies the children of the node.
        let seconds = format!("100000.{:09}", rand::random_range(0..1_000_000_000_u32));
        let subject = "survivors::starts_a_node_with_children";
        let mut origin = direct_subject_on(&Harness::Main.executable(), &self.host, subject)
            .arg("--nocapture")
            .env("HOSTS_SLEEP_SECONDS", &seconds)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;

        let cleanup_time = self.time_cleanup(&mut origin, &seconds).await;

        // The kill fails if the origin has ended.
        let _ = origin.kill();
        origin.wait()?;
        for survivor in processes_with_argument(&seconds) {
            signal_if_alive(survivor, Signal::KILL);
        }

        let describe = |error| format!("{:?} on {}: {error}", self.first_to_end, self.host.name());
        Ok(cleanup_time.map_err(describe)?)
    }

    async fn time_cleanup(
        &self,
        origin: &mut Child,
        seconds: &str,
    ) -> Result<Duration, peer::Error> {
        let have_started = async || processes_with_argument(seconds).len() >= SLEEPING_CHILDREN;
        peer::eventually(DEADLINE, have_started).await?;

        let began = Instant::now();
        let shell = processes_with_argument(seconds)
            .into_iter()
            .find(|pid| has_argument(*pid, CHILDREN_SCRIPT));
        self.first_to_end.end(origin, shell.unwrap());

        let are_gone = async || match processes_with_argument(seconds).len() {
            0 => Ok(()),
            count => Err(format!("{count} processes are left")),
        };
        peer::eventually(CLEANUP_LIMIT, are_gone).await?;
        Ok(began.elapsed())
    }
}

fn has_argument(pid: u32, argument: &str) -> bool {
    let command_line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    command_line
        .split(|byte| *byte == 0)
        .any(|found| found == argument.as_bytes())
}

fn processes_with_argument(argument: &str) -> Vec<u32> {
    let mut found = processes();
    found.retain(|pid| has_argument(*pid, argument));
    found
}

fn choose_cases(hosts: &[HostSpec]) -> Vec<Case> {
    let mut all = Vec::new();
    for host in hosts {
        for first_to_end in FirstToEnd::ALL {
            let host = host.clone();
            all.push(Case { host, first_to_end });
        }
    }
    let Some(rounds) = requested_rounds() else {
        return all;
    };

    let mut rng = seeded_rng();
    let mut chosen = Vec::new();
    for _ in 0..rounds {
        chosen.push(all[rng.random_range(0..all.len())].clone());
    }
    chosen
}

/// Runs the cases on these hosts, which are users of an ssh server on this machine.
pub(super) async fn nothing_survives(hosts: &[HostSpec]) -> peer::Result {
    let cases = choose_cases(hosts);
    // This process has the user of a node, but no node has started it.
    let mut bystander = Command::new("sleep")
        .arg("1000")
        .uid(FIRST_USER_ID)
        .spawn()?;

    let mut cleanup_times = Vec::new();
    for batch in cases.chunks(CONCURRENT_CASES) {
        let mut tasks = Vec::new();
        for case in batch {
            tasks.push(tokio::spawn(case.clone().run()));
        }
        for task in tasks {
            cleanup_times.push(task.await??);
        }
    }

    let is_bystander_alive = bystander.try_wait()?.is_none();
    bystander.kill()?;
    bystander.wait()?;
    assert!(is_bystander_alive, "a process of no node was ended");

    let slowest = cases
        .iter()
        .zip(cleanup_times)
        .max_by_key(|(_, time)| *time);
    if let Some((case, time)) = slowest {
        peer::comment(format!(
            "{} cases; the longest cleanup took {time:.2?}: {:?}",
            cases.len(),
            case.first_to_end
        ));
    }
    Ok(())
}
