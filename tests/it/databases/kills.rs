//! No process, shared memory segment or temporary file of a server survives its run, whichever
//! process is killed, and when.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use peer::prelude::*;
use rustix::process::{Pid, Signal, kill_process};
use support::databases::{directory, needs_postgres, needs_redis};
use support::runs::wait_until_nothing_is_left;
use support::{DEADLINE, Folder, command, ended, run, variable, within, write_program};

use crate::databases::postgres::initdb_cache::{cache_entries, run_with_caches};
use crate::databases::{subject_without_limit, under_fake_nextest};

#[derive(Clone, Copy, Debug)]
enum Victim {
    Test,
    Runner,
    /// The hosts of the shared functions.
    Hosts,
}

/// When the victim is killed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Moment {
    Initdb,
    /// The cache has its files, but no manifest, because a `cksum` never ends.
    CacheWrite,
    Migration,
    Test,
}

impl Moment {
    /// A part of the command line of the process that works at this moment.
    fn command_line(self) -> &'static str {
        match self {
            // An argument of the server that `initdb` runs longest.
            Self::Initdb => "--single",
            Self::CacheWrite => "/cksum",
            // The title of a backend names its statement.
            Self::Migration => ") COPY",
            Self::Test => ") EXPLAIN",
        }
    }

    /// Whether a run with these processes has reached the moment.
    fn is_reached(self, processes: &[u32]) -> bool {
        let workers = with_command_line(processes, self.command_line());
        match self {
            Self::Initdb => !segments_of(&workers).is_empty(),
            Self::CacheWrite => !workers.is_empty(),
            Self::Migration | Self::Test => {
                !workers.is_empty() && !segments_of(processes).is_empty()
            }
        }
    }
}

/// Reads a file in `/proc`. It is empty if the process has ended.
fn proc_file(pid: u32, file: &str) -> String {
    let bytes = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

fn with_command_line(processes: &[u32], part: &str) -> Vec<u32> {
    processes
        .iter()
        .copied()
        .filter(|pid| proc_file(*pid, "cmdline").contains(part))
        .collect()
}

/// The processes of a run. The servers overwrite their environment, but descend from a keeper that
/// has the mark.
fn processes_of_run(mark: &str) -> Vec<u32> {
    let entry = format!("MARK={mark}\0");
    let mut unvisited = support::processes();
    unvisited.retain(|pid| proc_file(*pid, "environ").contains(&entry));

    let mut found = Vec::new();
    while let Some(pid) = unvisited.pop() {
        if !found.contains(&pid) {
            found.push(pid);
            unvisited.extend(children_of_main_thread(pid));
        }
    }
    found.sort_unstable();
    found
}

fn children_of_main_thread(pid: u32) -> Vec<u32> {
    let children = proc_file(pid, &format!("task/{pid}/children"));
    children
        .split_whitespace()
        .map(|child| child.parse().unwrap())
        .collect()
}

/// The System V shared memory segments that these processes have created.
fn segments_of(creators: &[u32]) -> Vec<String> {
    const CREATOR_COLUMN: usize = 4;

    let table = fs::read_to_string("/proc/sysvipc/shm").unwrap();
    let mut segments = Vec::new();
    for row in table.lines().skip(1) {
        let creator = row.split_whitespace().nth(CREATOR_COLUMN).unwrap();
        if creators.contains(&creator.parse().unwrap()) {
            segments.push(row.to_owned());
        }
    }
    segments
}

/// Returns a runner with a test that stays at `moment` for long enough to be killed there.
fn runner_for(moment: Moment, caches: &Path) -> Command {
    let test = subject_without_limit!("starts_servers_and_sleeps");
    let mut runner = under_fake_nextest(&test, r#""$@"; exit"#);

    let migration = if moment == Moment::Migration {
        "COPY (SELECT pg_sleep(500)) TO STDOUT"
    } else {
        "SELECT 1"
    };
    runner.env("MIGRATIONS", directory(&[("1.sql", migration)]));

    if matches!(moment, Moment::Initdb | Moment::CacheWrite) {
        runner.env("XDG_CACHE_HOME", caches);
    }
    if moment == Moment::CacheWrite {
        let programs = directory(&[]);
        write_program(&programs.join("cksum"), "#!/bin/sh\nsleep 500; exit\n");
        runner.env(
            "PATH",
            format!("{}:{}", programs.display(), variable("PATH")),
        );
    }
    runner
}

fn kill(victim: Victim, runner: u32, processes: &[u32]) {
    let test = children_of_main_thread(runner)[0];
    let pids = match victim {
        Victim::Test => vec![test],
        Victim::Runner => vec![runner],
        Victim::Hosts => with_command_line(processes, "--peer-fixture"),
    };
    assert!(!pids.is_empty());

    for pid in pids {
        // An earlier kill may have ended the process.
        let _ = kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), Signal::KILL);
    }
}

async fn assert_kill_leaves_nothing(moment: Moment, victim: Victim) -> peer::Result {
    needs_postgres();
    needs_redis();
    let mark = peer::random_name("storm");
    let temporary = Folder::short_and_searchable();
    let caches = Folder::new();
    let mut runner = runner_for(moment, &caches.path(""))
        .env("MARK", &mark)
        .env("TMPDIR", temporary.path(""))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;

    let processes = eventually(4 * DEADLINE, || async {
        let processes = processes_of_run(&mark);
        moment.is_reached(&processes).then_some(processes)
    })
    .await?;
    let uses_dev_shm = processes
        .iter()
        .any(|pid| proc_file(*pid, "maps").contains("/dev/shm/"));
    kill(victim, runner.id(), &processes);

    within("the end of the run", move || {
        wait_until_nothing_is_left(&mark)
    });
    runner.wait()?;
    for pid in &processes {
        ended(*pid).await;
    }

    let segments = segments_of(&processes);
    assert!(segments.is_empty(), "{victim:?}: {segments:?}");
    assert!(!uses_dev_shm, "a file in /dev/shm would survive the kill");
    let mut find = command("find");
    find.arg(temporary.path("")).args(["-mindepth", "1"]);
    assert_eq!(run(&mut find).passed().stdout, "", "{victim:?}");

    if moment == Moment::CacheWrite {
        assert_unfinished_cache_is_rebuilt(&caches.path(""));
    }
    Ok(())
}

fn assert_unfinished_cache_is_rebuilt(caches: &Path) {
    let entry = &cache_entries(caches)[0];
    assert!(!entry.join("manifest").exists());

    let rebuilt = run_with_caches(caches);
    let reused = run_with_caches(caches);
    assert_eq!(rebuilt.identifier, reused.identifier);
}

#[peer_test(timetrap = "off")]
async fn during_initdb() -> peer::Result {
    for victim in [Victim::Test, Victim::Runner, Victim::Hosts] {
        assert_kill_leaves_nothing(Moment::Initdb, victim).await?;
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn during_a_migration() -> peer::Result {
    assert_kill_leaves_nothing(Moment::Migration, Victim::Runner).await?;
    assert_kill_leaves_nothing(Moment::Migration, Victim::Hosts).await
}

#[peer_test(timetrap = "off")]
async fn during_a_test() -> peer::Result {
    assert_kill_leaves_nothing(Moment::Test, Victim::Test).await
}

#[peer_test(timetrap = "off")]
async fn while_the_cache_is_written() -> peer::Result {
    assert_kill_leaves_nothing(Moment::CacheWrite, Victim::Runner).await?;
    assert_kill_leaves_nothing(Moment::CacheWrite, Victim::Hosts).await
}
