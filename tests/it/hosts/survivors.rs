//! Nothing that a node on another host has started survives, whatever ends first: the test, the
//! origin, the connection, or a process there.
//!
//! `HOSTS_ROUNDS=1000` runs random cells instead of the table.

use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use peer::prelude::*;
use rand::RngExt as _;
use rustix::process::{Pid, Signal as Native, kill_process};
use support::*;

/// What ends first.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum End {
    /// The test, in order.
    Test,
    /// The origin, by SIGKILL. All others, too.
    Origin,
    /// The program here that connects to the host.
    Launcher,
    /// The session of the server there.
    Session,
    Relay,
    Keeper,
    Node,
    /// A signal has stopped the node, and then the origin ends.
    OriginOfStopped,
}

pub(crate) const ENDS: [End; 8] = [
    End::Test,
    End::Origin,
    End::Launcher,
    End::Session,
    End::Relay,
    End::Keeper,
    End::Node,
    End::OriginOfStopped,
];

/// Starts seven kinds of children. Each runs `sleep` with the number `$0`, so that it can be found.
const CHILDREN: &str = r#"
sleep $0 &
setsid sleep $0 &
(trap "" TERM HUP INT QUIT; exec sleep $0) &
setsid sh -c "sleep $0 & cd /; exec sleep $0" </dev/null >/dev/null 2>&1 &
env -i setsid sh -c "(exec sleep $0 <&- >&- 2>&-) & exit" &
sh -c "(setsid sleep $0 &) ; exit" &
setsid --fork sleep $0 >/dev/null
wait"#;
/// How many `sleep` there are then.
const SLEEPS: usize = 8;

#[remote]
pub(crate) fn start_children(number: String) {
    let mut shell = Command::new("sh");
    let mut shell = shell
        .args(["-c", CHILDREN, &number])
        .stdin(Stdio::null())
        .spawn()
        .unwrap();
    std::thread::spawn(move || shell.wait());
}

/// The processes whose command line has this word.
fn with_word(word: &str) -> Vec<u32> {
    let has = |pid: &u32| {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.split(|byte| *byte == 0)
            .any(|found| found == word.as_bytes())
    };
    processes().into_iter().filter(has).collect()
}

/// How long an end may take: a lost connection may be noticed by its heartbeat alone.
const LIMIT: Duration = Duration::from_secs(20);
/// How many cells run at once.
const AT_ONCE: usize = 4;

/// The host that the driving test describes.
pub(crate) fn host_of_variables() -> peer::Result<Host> {
    let args = variable("HOSTS_ARGS");
    Ok(variable("HOSTS_HOST").parse::<Host>()?.args(args.lines()))
}

/// The command that runs an ignored test, for which [`host_of_variables`] is this host.
pub(crate) fn drive(test: &str, host: &str, args: &[&str]) -> Command {
    select(command(std::env::current_exe().unwrap()), test, host, args)
}

pub(crate) fn select(mut command: Command, test: &str, host: &str, args: &[&str]) -> Command {
    command
        .args(["--ignored", "--exact", test])
        .env("HOSTS_HOST", host)
        .env("HOSTS_ARGS", args.join("\n"));
    command
}

/// The origin of a cell: starts the node, and its children.
#[peer_test(timetrap = "5m", crashes = "ignore")]
#[ignore = "run by the tests of survivors"]
async fn driven() -> peer::Result {
    let peer = ct_peer!({ on: host_of_variables()? }).await?;
    peer.call(start_children, (variable("HOSTS_NUMBER"),))
        .await?;
    // Until the end of standard input. It never comes if this process is to be killed.
    tokio::task::spawn_blocking(|| std::io::stdin().lines().for_each(drop)).await?;
    Ok(())
}

/// Runs one cell. Returns how long the end of everything took; fails if something is left after
/// [`LIMIT`].
async fn run_cell(parts: &[String], end: End) -> peer::Result<Duration> {
    // A number of seconds that no other test sleeps.
    let number = format!(
        "{}.{:09}",
        100_000,
        rand::rng().random_range(0..1_000_000_000_u32)
    );
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--ignored", "--exact", "survivors::driven", "--nocapture"]);
    command
        .env("HOSTS_HOST", &parts[0])
        .env("HOSTS_ARGS", parts[1..].join("\n"))
        .env("HOSTS_NUMBER", &number);
    let mut origin = command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let sleeps = || with_word(&number);
    let cell = async {
        peer::eventually(DEADLINE, async || sleeps().len() >= SLEEPS).await?;
        let begin = Instant::now();
        end_it(end, &mut origin, &number);
        let gone = peer::eventually(LIMIT, async || match &*sleeps() {
            [] => Ok(()),
            left => Err(format!("{} processes are left", left.len())),
        });
        gone.await.map(|()| begin.elapsed())
    };
    let gone = cell.await;
    drop(origin.stdin.take());
    let _ = origin.kill(); // Fails if it has ended.
    origin.wait()?;
    for left in sleeps() {
        kill(left, Native::KILL);
    }
    Ok(gone.map_err(|error| format!("{end:?} on {}: {error}", parts[0]))?)
}

pub(crate) fn kill(pid: u32, signal: Native) {
    // Fails if it has ended.
    let _ = kill_process(Pid::from_raw(pid.try_into().unwrap()).unwrap(), signal);
}

/// Ends what ends first. The children of the node have this number.
fn end_it(end: End, origin: &mut Child, number: &str) {
    let child_of = |of: u32| {
        processes()
            .into_iter()
            .find(|pid| parent(*pid) == Some(of))
            .unwrap()
    };
    // The shell that started the children is a child of the node.
    let numbered = with_word(number);
    let shell = with_word(CHILDREN)
        .into_iter()
        .find(|pid| numbered.contains(pid))
        .unwrap();
    let node = parent(shell).unwrap();
    let keeper = parent(node).unwrap();
    let relay = parent(keeper).unwrap();
    match end {
        End::Test => drop(origin.stdin.take()),
        End::Origin => kill(origin.id(), Native::KILL),
        End::Launcher => kill(child_of(child_of(origin.id())), Native::KILL),
        End::Session => kill(parent(relay).unwrap(), Native::KILL),
        End::Relay => kill(relay, Native::KILL),
        End::Keeper => kill(keeper, Native::KILL),
        End::Node => kill(node, Native::KILL),
        End::OriginOfStopped => {
            kill(node, Native::STOP);
            kill(origin.id(), Native::KILL);
        }
    }
}

/// Runs each of `ends` on each of the hosts or, with `HOSTS_ROUNDS`, as many random cells.
pub(crate) async fn nothing_survives(hosts: &[Vec<String>], ends: &[End]) -> peer::Result {
    let all: Vec<_> = hosts
        .iter()
        .flat_map(|host| ends.iter().map(move |end| (host, *end)))
        .collect();
    let mut random = crate::kills::seeded();
    let cells = match std::env::var("HOSTS_ROUNDS") {
        Ok(rounds) => (0..rounds.parse()?)
            .map(|_| all[random.random_range(0..all.len())])
            .collect(),
        Err(_) => all,
    };
    // Of the same user, and nothing that a node has started.
    let mut bystander = Command::new("sleep").arg("1000").uid(4711).spawn()?;
    let (mut longest, mut at) = (Duration::ZERO, None);
    for some in cells.chunks(AT_ONCE) {
        let spawn = |(host, end): &(&Vec<String>, End)| {
            let (host, end) = ((*host).clone(), *end);
            (end, tokio::spawn(async move { run_cell(&host, end).await }))
        };
        let running: Vec<_> = some.iter().map(spawn).collect();
        for (end, running) in running {
            let took = running.await??;
            if took > longest {
                (longest, at) = (took, Some(end));
            }
        }
    }
    let lives = bystander.try_wait()?.is_none();
    bystander.kill()?;
    bystander.wait()?;
    assert!(lives, "a process that belongs to no node was ended");
    peer::comment(format!(
        "{} cells; the longest end took {longest:.2?}: {at:?}",
        cells.len()
    ));
    Ok(())
}
