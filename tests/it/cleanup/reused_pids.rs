//! A stranger that has the pid of a peer, before or after it, keeps its System V objects.
//!
//! Each origin runs in namespaces of its own, in which a process can choose the next pid.

use std::path::Path;
use std::process::Stdio;

use peer::prelude::*;
use support::installed::installed;
use support::namespaces::in_pid_namespace;
use support::*;

/// Starts a child with the pid of the first argument. Like PostgreSQL, the child creates a segment
/// and signs a set of semaphores. Both have the second argument as their key. The child prints
/// `created`, and then runs the third argument.
const CREATOR: &str = r#"
    $| = 1; ($pid, $key, $rest) = @ARGV;
    while (1) {
        open LAST, ">", "/proc/sys/kernel/ns_last_pid" or die $!; print LAST $pid - 1; close LAST;
        $child = fork or last;
        waitpid $child, 0;
        exit if $child == $pid;
    }
    exit if $$ != $pid;
    defined shmget($key, 56, 01600) or die $!;
    semop(semget($key, 17, 01600), pack("s!3", 16, 537, 0)) or die $!;
    print "created\n"; eval $rest"#;

/// The keys of the objects that peers create, and of those that strangers create.
const OWN_KEYS: [u32; 3] = [101, 102, 103];
const STRANGERS_KEYS: [u32; 2] = [202, 203];

fn creator_args(pid: u32, key: u32, rest: &str) -> [String; 5] {
    ["-e", CREATOR, &pid.to_string(), &key.to_string(), rest].map(str::to_owned)
}

async fn start_creator(pid: u32, key: u32) -> peer::Result<Peer> {
    let args = creator_args(pid, key, "sleep");
    Ok(ct_peer!({ program: "perl", args: args, ready: Ready::Line("created") }).await?)
}

fn run_stranger(pid: u32, key: u32) {
    run(command("perl").args(creator_args(pid, key, ""))).passed();
}

/// The sorted keys of the objects that an origin has left.
struct Left {
    segments: Vec<u32>,
    semaphores: Vec<u32>,
}

fn run_origin(test: &str) -> Left {
    installed("perl", "perl-base");
    let script = r#""$0" --ignored --exact "$1" || exit
        for table in shm sem; do
            echo "$table=$(tail -n +2 /proc/sysvipc/$table | sort -n | while read -r key _; do
                printf '%s ' "$key"; done)"
        done"#;
    let mut origin = in_pid_namespace(Path::new("unshare"));
    origin
        .args(["--ipc", "sh", "-c", script])
        .arg(std::env::current_exe().unwrap())
        .arg(format!("reused_pids::{test}"));
    let ran = run(origin.env("LC_ALL", "C")).passed();

    let keys = |prefix: &str| {
        let keys = ran.stdout.lines().find_map(|it| it.strip_prefix(prefix));
        let keys = keys.unwrap().split_whitespace();
        keys.map(|key| key.parse().unwrap()).collect()
    };
    Left {
        segments: keys("shm="),
        semaphores: keys("sem="),
    }
}

#[peer_test]
#[ignore = "run by `a_stranger_with_the_pid_of_a_creator_keeps_its_objects`"]
async fn driven_creators() -> peer::Result {
    // The pids are far apart, so that no other process or thread gets them.
    start_creator(1000, OWN_KEYS[0]).await?.kill().await?;

    run_stranger(2000, STRANGERS_KEYS[0]);
    start_creator(2000, OWN_KEYS[1]).await?.kill().await?;

    start_creator(3000, OWN_KEYS[2]).await?.kill().await?;
    run_stranger(3000, STRANGERS_KEYS[1]);
    Ok(())
}

#[peer_test]
async fn a_stranger_with_the_pid_of_a_creator_keeps_its_objects() {
    let left = run_origin("driven_creators");
    assert_eq!(left.segments, STRANGERS_KEYS);
    // The kernel does not show which of two processes with one pid has signed a set.
    assert_eq!(left.semaphores, [&OWN_KEYS[1..], &STRANGERS_KEYS].concat());
}

/// While the origin is stopped, ends its keeper and its peer, and gives the peer's pid to a
/// stranger. The arguments: the origin, the keeper, the peer, and those of `perl`. The sleep
/// outlasts one tick of the clock that gives processes their start times.
const REPLACE_PEER: &str = r#"origin=$0 keeper=$1 peer=$2; shift 2
    kill -STOP $origin
    until grep -q stopped /proc/$origin/status; do :; done
    kill -KILL $keeper $peer
    while test -e /proc/$peer; do :; done
    sleep 0.02
    exec perl "$@""#;

#[peer_test]
#[ignore = "run by `a_stranger_with_the_pid_of_a_lost_peer_survives_with_its_objects`"]
async fn driven_lost_keeper() -> peer::Result {
    let creator = start_creator(1000, OWN_KEYS[0]).await?;
    let replaced = ct_peer!({ program: ("sleep", ["1000"]) }).await?;
    let (origin, pid) = (std::process::id(), replaced.os_pid().unwrap());
    let keeper = parent(pid).unwrap();

    let rest = format!("setpgrp; kill CONT => {origin}; <STDIN>");
    let mut stranger = std::process::Command::new("sh")
        .args(["-c", REPLACE_PEER])
        .args([origin, keeper, pid].map(|pid| pid.to_string()))
        .args(creator_args(pid, STRANGERS_KEYS[0], &rest))
        .stdin(Stdio::piped())
        .spawn()?;
    assert_eq!(creator.gone().await, Reason::KeeperLost);
    assert_eq!(replaced.gone().await, Reason::KeeperLost);

    assert!(!is_gone(pid), "the stranger was killed");
    // The stranger exits at the end of its input.
    stranger.wait()?;
    Ok(())
}

#[peer_test]
async fn a_stranger_with_the_pid_of_a_lost_peer_survives_with_its_objects() {
    let left = run_origin("driven_lost_keeper");
    assert_eq!(left.segments, [STRANGERS_KEYS[0]]);
    assert_eq!(left.semaphores, [STRANGERS_KEYS[0]]);
}
