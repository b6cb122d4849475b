//! Restarts one peer many times, in a process of its own, so that no other test changes what is
//! counted.

use std::process::Stdio;
use std::sync::Once;
use std::thread;

use super::*;

const ROUNDS: usize = 200;

/// The bytes that each process prints.
const OUTPUT: usize = 80 << 10;

/// The allowed growth of memory: a quarter of all output. If the origin kept ended processes, it
/// would grow by more.
const GROWN: usize = ROUNDS * OUTPUT / 4;

/// Resident memory, in bytes.
fn memory() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))
        .unwrap();
    line.trim()
        .trim_end_matches(" kB")
        .parse::<usize>()
        .unwrap()
        << 10
}

/// Descriptors and threads, without the one thread that watches requests. It starts when a test has
/// run for 300 ms.
fn counts() -> (usize, usize) {
    let threads: Vec<_> = std::fs::read_dir("/proc/self/task")
        .unwrap()
        .flatten()
        .collect();
    let name = |thread: &std::fs::DirEntry| {
        std::fs::read_to_string(thread.path().join("comm")).unwrap_or_default()
    };
    let has_watcher = threads
        .iter()
        .any(|thread| name(thread) == "peer-requests\n");
    (
        std::fs::read_dir("/proc/self/fd").unwrap().count(),
        threads.len() - usize::from(has_watcher),
    )
}

#[remote]
fn talk(bytes: usize) {
    for _ in 0..bytes >> 10 {
        println!("{}", "x".repeat(1023));
    }
}

async fn round(peer: &Peer, kills: bool) -> peer::Result {
    peer.call(talk, (OUTPUT,)).await?;
    let call = peer.call(serve, ());
    if kills {
        peer.kill().await?;
    }
    peer.restart().await?;
    drop(call);
    Ok(())
}

#[peer_test(timetrap = "5m")]
#[ignore = "run by `a_restart_in_a_loop_leaks_nothing`"]
async fn driven_restarts() -> peer::Result {
    for connection in CONNECTIONS {
        // A thread that a `Once` starts belongs to no test, so the output of the peer is printed,
        // and not kept for a report.
        let (options, mut start) = (StartOptions::new().connection(connection), None);
        Once::new().call_once(|| start = thread::spawn(move || peer::start(options)).join().ok());
        let (peer, beside) = (start.unwrap().await?, ct_peer!().await?);
        // Enough for the peer to have the one file that keeps its output.
        peer.call(talk, (3 << 20,)).timeout(DEADLINE).await?;
        let mut samples = Vec::new();
        for _ in 0..20 {
            round(&peer, false).await?;
            samples.push(counts());
        }
        // A single sample may include a descriptor or a thread that is about to end.
        samples.sort_unstable();
        let before = samples[samples.len() / 2];
        let memory_before = memory();
        for n in 0..ROUNDS {
            round(&peer, n % 2 == 0).await?;
        }
        // The origin may still be closing the descriptors of the process that has just ended.
        let what = format!(
            "the descriptors and threads to be {before:?} as before, not {:?}",
            counts()
        );
        until(&what, async || counts() == before).await;
        let grown = memory().saturating_sub(memory_before);
        println!(
            "{ROUNDS} restarts: (descriptors, threads) {before:?} as before, {grown} bytes more"
        );
        assert!(grown < GROWN);
        assert_eq!(peer.call(ping, ()).await? + beside.call(ping, ()).await?, 2);
        peer.stop().await?;
    }
    Ok(())
}

#[test]
fn a_restart_in_a_loop_leaks_nothing() {
    // The peers print too much to show. With a single test, every thread would belong to that test.
    let ran = run(driven!("driven_restarts", unhurried)
        .arg("another_test")
        .stderr(Stdio::null()))
    .passed();
    ran.says(&["running 1 test"]);
    assert_eq!(
        ran.text().matches("200 restarts: ").count(),
        2,
        "{}",
        ran.text()
    );
}
