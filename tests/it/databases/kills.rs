//! No process, segment or temporary file of a server survives its run, whichever process is killed,
//! and when.

use std::fs;
use std::process::Stdio;

use peer::prelude::*;
use rustix::process::{Pid, kill_process};
use support::installed::installed;
use support::runs::wait_until_nothing_is_left;
use support::*;

use super::{cache, directory, postgres, under_runner};

#[derive(Clone, Copy, Debug)]
enum Victim {
    Test,
    Runner,
    Hosts,
}

/// An argument of the server that `initdb` runs longest.
const INITDB: &str = "--single";
/// The name of a `cksum` that never ends. The cache then has its files, but no manifest.
const CACHE: &str = "/cksum";
/// The titles of the backends that run a statement of [`driven`].
const MIGRATION: &str = ") COPY";
const TEST: &str = ") EXPLAIN";

#[peer_test(timetrap = "3m")]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    peer::servers::redis().database().await?;
    postgres()
        .migrations(variable("MIGRATIONS"))
        .database()
        .await?;
    postgres()
        .start()
        .await?
        .sql("EXPLAIN ANALYZE SELECT pg_sleep(500)")
        .await?;
    Ok(())
}

fn read(pid: u32, file: &str) -> String {
    String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default())
        .into_owned()
}

/// The processes of a run. The servers overwrite their environment, but descend from a keeper that
/// has the mark.
fn processes(mark: &str) -> Vec<u32> {
    let all = fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let mut found =
        Vec::from_iter(all.filter(|pid| read(*pid, "environ").contains(&format!("MARK={mark}\0"))));
    let mut at = 0;
    while let Some(&pid) = found.get(at) {
        let new = Vec::from_iter(
            children(pid)
                .into_iter()
                .filter(|child| !found.contains(child)),
        );
        found.extend(new);
        at += 1;
    }
    found
}

fn children(pid: u32) -> Vec<u32> {
    read(pid, &format!("task/{pid}/children"))
        .split_whitespace()
        .map(|pid| pid.parse().unwrap())
        .collect()
}

fn segments(creators: &[u32]) -> Vec<String> {
    let is_theirs =
        |line: &&str| creators.contains(&line.split_whitespace().nth(4).unwrap().parse().unwrap());
    fs::read_to_string("/proc/sysvipc/shm")
        .unwrap()
        .lines()
        .skip(1)
        .filter(is_theirs)
        .map(String::from)
        .collect()
}

fn kill(pid: u32) {
    // An earlier kill may have ended the process.
    let _ = kill_process(
        Pid::from_raw(pid.cast_signed()).unwrap(),
        rustix::process::Signal::KILL,
    );
}

async fn storm(moment: &str, victim: Victim) -> peer::Result {
    installed("initdb", "postgresql");
    installed("redis-server", "redis-server");
    let (mark, temporary) = (peer::random_name("storm"), Folder::new());
    let sql = if moment == MIGRATION {
        "COPY (SELECT pg_sleep(500)) TO STDOUT"
    } else {
        "SELECT 1"
    };
    let files = directory(&[("1.sql", sql)]);
    let caches = Folder::new();
    let mut runner = under_runner(&driven!("driven", unhurried), r#""$@"; exit"#);
    if [INITDB, CACHE].contains(&moment) {
        runner.env("XDG_CACHE_HOME", caches.path(""));
    }
    if moment == CACHE {
        write_program(&files.join("cksum"), "#!/bin/sh\nsleep 500; exit\n");
        runner.env("PATH", format!("{}:{}", files.display(), variable("PATH")));
    }
    runner
        .env("MARK", &mark)
        .env("MIGRATIONS", &files)
        .env("TMPDIR", temporary.path(""));
    let mut runner = runner.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;

    let is_due = |all: &Vec<u32>| {
        let mut named = all
            .iter()
            .filter(|pid| read(**pid, "cmdline").contains(moment));
        named.any(|pid| match moment {
            CACHE => true,
            INITDB => !segments(&[*pid]).is_empty(),
            _ => !segments(all).is_empty(),
        })
    };
    let all = eventually(4 * DEADLINE, || async {
        Some(processes(&mark)).filter(is_due)
    })
    .await?;
    let in_shm = all
        .iter()
        .any(|pid| read(*pid, "maps").contains("/dev/shm/"));
    let test = children(runner.id())[0];
    let victims = match victim {
        Victim::Test => vec![test],
        Victim::Runner => vec![runner.id()],
        Victim::Hosts => all
            .iter()
            .copied()
            .filter(|pid| read(*pid, "cmdline").contains("--peer-fixture"))
            .collect(),
    };
    assert!(!victims.is_empty());
    victims.into_iter().for_each(kill);

    within("the end of the run", move || {
        wait_until_nothing_is_left(&mark)
    });
    runner.wait()?;
    for pid in &all {
        ended(*pid).await;
    }
    let files = run(command("find")
        .arg(temporary.path(""))
        .args(["-mindepth", "1"]))
    .passed()
    .stdout;
    assert_eq!(
        (segments(&all), in_shm, files.as_str()),
        (vec![], false, ""),
        "{victim:?}"
    );
    if moment == CACHE {
        let entry = &cache::entries(&caches.path(""))[0];
        assert!(!entry.join("manifest").exists());
        let [rebuilt, reused] = [(); 2].map(|()| cache::run_with(&caches.path("")).identifier);
        assert_eq!(rebuilt, reused);
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn during_initdb() -> peer::Result {
    for victim in [Victim::Test, Victim::Runner, Victim::Hosts] {
        storm(INITDB, victim).await?;
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn during_a_migration() -> peer::Result {
    storm(MIGRATION, Victim::Runner).await?;
    storm(MIGRATION, Victim::Hosts).await
}

#[peer_test(timetrap = "off")]
async fn during_a_test() -> peer::Result {
    storm(TEST, Victim::Test).await
}

#[peer_test(timetrap = "off")]
async fn while_the_cache_is_written() -> peer::Result {
    storm(CACHE, Victim::Runner).await?;
    storm(CACHE, Victim::Hosts).await
}
