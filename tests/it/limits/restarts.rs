//! When `stop()` returns, name, ports and descendants are gone: a thousand times in a row, while
//! other threads spawn.

use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::*;

/// Listens on a port, until this node ends.
#[remote]
fn listen(port: u16) -> Result<(), String> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    listener
        .map(std::mem::forget)
        .map_err(|error| error.to_string())
}

/// Leases a port until this node ends. The origin does not lease it: processes that it is spawning
/// could hold the port open.
#[remote]
fn lease_port() -> u16 {
    peer::free_port().unwrap()
}

/// The descendant that holds a port for a node.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
enum Holder {
    /// An ordinary child.
    Child,
    /// A child that ignores all signals that can be ignored.
    Deaf,
    /// A process without its parent, in its own session, and with an empty environment.
    Daemon,
}

/// Starts a descendant of this node that listens on a port, and returns its pid.
#[remote]
#[expect(
    clippy::zombie_processes,
    reason = "the end of the node kills the child"
)]
fn have_it_held(port: u16, holder: Holder) -> u32 {
    let listener = OwnedFd::from(TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap());
    // The descendant prints its pid, and nothing else.
    let script = match holder {
        Holder::Child => "echo $$; exec sleep 1000",
        Holder::Deaf => "trap '' HUP INT QUIT TERM USR1 USR2 PIPE; echo $$; exec sleep 1000",
        Holder::Daemon => "exec 3<&0; (setsid env -i sh -c 'echo $$; exec sleep 1000' <&3 & )",
    };
    let mut child = Command::new("sh")
        .args(["-c", script])
        .stdin(listener)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    std::io::BufRead::read_line(
        &mut std::io::BufReader::new(child.stdout.take().unwrap()),
        &mut line,
    )
    .unwrap();
    if matches!(holder, Holder::Daemon) {
        child.wait().unwrap();
    }
    line.trim().parse().unwrap()
}

const POLICIES: [Shutdown; 3] = [
    Shutdown::Halt,
    Shutdown::HaltWithin(Duration::from_secs(20)),
    Shutdown::Graceful(Duration::from_secs(20)),
];

/// Asserts that a process has ended and is reaped.
#[track_caller]
fn is_gone(what: &str, pid: u32) {
    assert!(
        !Path::new(&format!("/proc/{pid}")).exists(),
        "{what} {pid} is there still"
    );
}

#[peer_test(timetrap = "off")]
async fn ports_are_free_when_stop_returns() -> peer::Result {
    // Another node checks the port. Processes that other threads of this one are spawning could
    // hold it open.
    let other = ct_peer!().await?;
    let port = other.call(lease_port, ()).await?;
    for round in 0..rounds(4, 100) {
        for connection in CONNECTIONS {
            for holder in [Holder::Child, Holder::Deaf, Holder::Daemon] {
                let peer =
                    ct_peer!({ connection: connection, shutdown: POLICIES[round % 3] }).await?;
                let pid = peer
                    .call(have_it_held, (port, holder))
                    .timeout(DEADLINE)
                    .await?;
                assert!(
                    other.call(listen, (port,)).await?.is_err(),
                    "nobody holds the port"
                );
                peer.stop().await?;
                is_gone("its descendant", pid);
                is_gone("the peer", peer.os_pid().unwrap());
                let next = ct_peer!().await?;
                next.call(listen, (port,))
                    .await?
                    .unwrap_or_else(|error| panic!("{holder:?}: {error}"));
                next.stop().await?;
            }
        }
    }
    Ok(())
}

/// Threads that spawn processes until [`end`](Self::end), one of them with `fork`, and one without.
///
/// A test that uses them needs a process of its own. Each child holds all sockets of the process
/// until it executes its program, and each `fork` write-protects all memory, so any other test in
/// the process would take many times as long.
struct Spawning {
    stop: Arc<AtomicBool>,
    spawned: Arc<AtomicUsize>,
    threads: Vec<thread::JoinHandle<()>>,
}

impl Spawning {
    fn begin() -> Self {
        let (stop, spawned) = (
            Arc::new(AtomicBool::new(false)),
            Arc::new(AtomicUsize::new(0)),
        );
        let spawn = |forks: bool| {
            let (stop, spawned) = (Arc::clone(&stop), Arc::clone(&spawned));
            thread::spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    let mut command = Command::new("true");
                    if forks {
                        // The standard library must use `fork` to set a user.
                        command.uid(rustix::process::getuid().as_raw());
                    }
                    assert!(command.status().unwrap().success());
                    spawned.fetch_add(1, Ordering::Relaxed);
                }
            })
        };
        let threads = vec![spawn(true), spawn(false)];
        Self {
            stop,
            spawned,
            threads,
        }
    }

    fn end(self) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        self.threads
            .into_iter()
            .for_each(|thread| thread.join().unwrap());
        self.spawned.load(Ordering::Relaxed)
    }
}

#[remote]
async fn start_unless_in_use(name: String) -> peer::Result<bool> {
    match peer::start(StartOptions::new().name(name)).await {
        Err(error) if error.is_name_in_use() => return Ok(false),
        started => started?.stop().await?,
    }
    Ok(true)
}

#[test]
fn a_name_is_free_for_all_processes_when_stop_returns() {
    run(&mut driven!("driven_stops", unhurried)).passed();
}

/// It starts 200 nodes beside two threads that spawn without pause, which takes over a minute on a
/// busy machine.
#[peer_test(nodes = 1, timetrap = "5m")]
#[ignore = "run by `a_name_is_free_for_all_processes_when_stop_returns`"]
async fn driven_stops(nodes: Nodes) -> peer::Result {
    let spawning = Spawning::begin();
    let name = ct_peer_name!();
    for connection in CONNECTIONS {
        for _ in 0..20 {
            let peer = ct_peer!({ name: name.clone(), connection: connection }).await?;
            assert!(!nodes[0].call(start_unless_in_use, (name.clone(),)).await?);
            // The keeper spawns other peers during the stop. This must not delay the release of the
            // name.
            let others: Vec<_> = (0..3).map(|_| tokio::spawn(peer::start_link(()))).collect();
            peer.stop().await?;
            assert!(nodes[0].call(start_unless_in_use, (name.clone(),)).await?);
            for other in others {
                other.await??.stop().await?;
            }
        }
    }
    spawning.end();
    Ok(())
}

#[test]
fn a_restart_under_the_same_name_works_at_once() {
    print!(
        "{}",
        run(&mut driven!("driven_restarts", unhurried))
            .passed()
            .stdout
    );
}

#[peer_test(timetrap = "off")]
#[ignore = "run by `a_restart_under_the_same_name_works_at_once`"]
async fn driven_restarts() -> peer::Result {
    let (rounds, begun) = (rounds(150, 1000), Instant::now());
    let spawning = Spawning::begin();
    let name = ct_peer_name!();
    // One port for the peer to listen on, and one for its control connection.
    let holder = ct_peer!().await?;
    let (port, control) = (
        holder.call(lease_port, ()).await?,
        holder.call(lease_port, ()).await?,
    );
    for round in 0..rounds {
        let connection = if round % 2 == 0 {
            Connection::StandardIo
        } else {
            Connection::Tcp(control)
        };
        let options = StartOptions::new()
            .name(name.clone())
            .connection(connection)
            .shutdown(POLICIES[round % 3]);
        let peer = peer::start_link(options)
            .await
            .unwrap_or_else(|error| panic!("round {round}: {error}"));
        peer.call(listen, (port,))
            .await?
            .unwrap_or_else(|error| panic!("round {round}: {error}"));
        peer.stop().await?;
        is_gone("the peer", peer.os_pid().unwrap());
    }
    let spawned = spawning.end();
    println!(
        "{rounds} restarts under one name in {:?}, while {spawned} other processes were spawned",
        begun.elapsed()
    );
    Ok(())
}
