//! `free_port`: who leases a port, and for how long.

use std::collections::HashSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread;

use super::*;

const PROCESSES: usize = 4;
const THREADS: usize = 4;
const LEASES: usize = 50;

#[remote]
fn free_port() -> u16 {
    peer::free_port().unwrap()
}

/// Listens until the node ends.
#[remote]
fn listen(port: u16) -> bool {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    listener.map(std::mem::forget).is_ok()
}

/// The process that leases the port. The holder of a lease listens on an abstract socket of this
/// name.
///
/// Any other test may lease a port as soon as it is returned, so it is not enough that somebody
/// holds a lease.
fn holder(port: u16) -> Option<u32> {
    let name = SocketAddr::from_abstract_name(format!("peer-port/{port}")).unwrap();
    let connected = UnixStream::connect_addr(&name).ok()?;
    let holder = rustix::net::sockopt::socket_peercred(&connected)
        .unwrap()
        .pid;
    Some(holder.as_raw_nonzero().get().unsigned_abs())
}

fn is_leased(port: u16) -> bool {
    holder(port).is_some()
}

/// The port on which the driving test receives the leased ports.
fn driver() -> u16 {
    std::env::var("PEER_TEST_PORT")
        .expect("another test runs this one, and sets this variable")
        .parse()
        .unwrap()
}

/// Sends its pid and `ports` to the driving test, and keeps the ports until that test disconnects.
fn have(ports: &[u16]) {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, driver())).unwrap();
    let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
    writeln!(stream, "{} {}", std::process::id(), ports.join(" ")).unwrap();
    // Waits until the driving test disconnects. A reset is a disconnect, too.
    let _ = stream.read(&mut [0]);
}

/// Receives the pid and the ports from [`have`]. That process keeps the ports until the stream is
/// dropped.
fn heard(listener: &TcpListener) -> (u32, Vec<u16>, TcpStream) {
    let listener = listener.try_clone().unwrap();
    let (stream, _) = within("a process with ports", move || listener.accept()).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    let mut reader = BufReader::new(stream);
    let mut line = String::new();
    reader.read_line(&mut line).unwrap();
    let mut numbers = line.split_whitespace();
    let pid = numbers.next().unwrap().parse().unwrap();
    (
        pid,
        numbers.map(|port| port.parse().unwrap()).collect(),
        reader.into_inner(),
    )
}

#[peer_test]
#[ignore = "run by other tests"]
async fn driven_many() {
    let scope = peer::scope().unwrap();
    let threads: Vec<_> = (0..THREADS)
        .map(|_| {
            let scope = scope.clone();
            thread::spawn(move || {
                let _entered = scope.enter();
                (0..LEASES)
                    .map(|_| peer::free_port().unwrap())
                    .collect::<Vec<_>>()
            })
        })
        .collect();
    let ports: Vec<u16> = threads
        .into_iter()
        .flat_map(|thread| thread.join().unwrap())
        .collect();
    have(&ports);
}

#[peer_test]
#[ignore = "run by other tests"]
async fn driven_one() -> peer::Result {
    have(&[peer::free_port()?]);
    Ok(())
}

fn spawn(test: &'static str, listener: &TcpListener) -> thread::JoinHandle<Ran> {
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || run(driven!(format!("{test}")).env("PEER_TEST_PORT", port.to_string())))
}

/// The ports that the kernel uses for outgoing connections.
fn ephemeral() -> std::ops::RangeInclusive<u16> {
    let range = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap();
    let ends: Vec<u16> = range
        .split_whitespace()
        .map(|end| end.parse().unwrap())
        .collect();
    ends[0]..=ends[1]
}

#[test]
fn concurrent_leases_have_different_ports() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let runs: Vec<_> = (0..PROCESSES)
        .map(|_| spawn("driven_many", &listener))
        .collect();
    let held: Vec<_> = runs.iter().map(|_| heard(&listener)).collect();
    let ports: Vec<u16> = held
        .iter()
        .flat_map(|(_, ports, _)| ports.clone())
        .collect();
    assert_eq!(ports.len(), PROCESSES * THREADS * LEASES);
    assert_eq!(ports.iter().collect::<HashSet<_>>().len(), ports.len());
    let ephemeral = ephemeral();
    for port in ports {
        assert!(is_leased(port), "{port}");
        // A leased port can be bound, for TCP and for UDP.
        drop((
            TcpListener::bind(("0.0.0.0", port)).unwrap(),
            UdpSocket::bind(("127.0.0.1", port)).unwrap(),
        ));
        assert!(!ephemeral.contains(&port), "{port}");
    }
    drop(held);
    for ran in runs {
        ran.join().unwrap().passed();
    }
}

#[peer_test(nodes = 1)]
async fn a_lease_survives_the_restart_of_the_node_that_listens(nodes: Nodes) -> peer::Result {
    let port = peer::free_port()?;
    for _ in 0..2 {
        assert!(nodes[0].call(listen, (port,)).await?);
        // An old connection in TIME_WAIT must not prevent the node from binding its port again.
        drop(TcpStream::connect((Ipv4Addr::LOCALHOST, port))?);
        nodes[0].kill().await?;
        assert!(is_leased(port));
        assert_ne!(
            nodes[0]
                .restart()
                .await
                .map(|()| peer::free_port().unwrap())?,
            port
        );
    }
    assert!(nodes[0].call(listen, (port,)).await?);
    Ok(())
}

#[peer_test]
async fn a_lease_ends_with_a_holder_that_is_killed() -> peer::Result {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let ran = spawn("driven_one", &listener);
    let (pid, ports, _stream) = heard(&listener);
    assert!(is_leased(ports[0]));
    signal("KILL", pid);
    ended(pid).await;
    assert_ne!(holder(ports[0]), Some(pid));
    assert_ne!(ran.join().unwrap().code, Some(0));
    Ok(())
}

#[peer_test(nodes = 2)]
async fn a_node_has_its_own_leases_which_end_with_it(nodes: Nodes) -> peer::Result {
    let mut leases = vec![(peer::free_port()?, std::process::id())];
    for node in &nodes {
        for _ in 0..2 {
            leases.push((node.call(free_port, ()).await?, node.os_pid().unwrap()));
        }
    }
    assert_eq!(
        leases
            .iter()
            .map(|(port, _)| port)
            .collect::<HashSet<_>>()
            .len(),
        5,
        "{leases:?}"
    );
    let holds = || {
        leases
            .iter()
            .map(|(port, process)| holder(*port) == Some(*process))
            .collect::<Vec<_>>()
    };
    assert_eq!(holds(), [true; 5]);
    nodes[0].kill().await?;
    nodes[1].stop().await?;
    assert_eq!(holds(), [true, false, false, false, false]);
    Ok(())
}

#[peer_test]
async fn a_port_is_free_while_other_threads_spawn_processes() -> peer::Result {
    let spawn = || {
        (0..100).for_each(|_| {
            assert!(
                std::process::Command::new("true")
                    .status()
                    .unwrap()
                    .success()
            )
        })
    };
    let spawners = [thread::spawn(spawn), thread::spawn(spawn)];
    let listened = (0..200).try_for_each(|_| -> peer::Result {
        TcpListener::bind((Ipv4Addr::LOCALHOST, peer::free_port()?))?;
        std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, peer::free_port()?))?;
        Ok(())
    });
    for spawner in spawners {
        spawner.join().unwrap();
    }
    listened
}

static LEASED: AtomicU16 = AtomicU16::new(0);

#[peer_test]
#[ignore = "run by `a_lease_ends_with_its_test`"]
async fn driven_1_leases() -> peer::Result {
    let port = peer::free_port()?;
    assert!(is_leased(port));
    LEASED.store(port, Ordering::Relaxed);
    // A handle that outlives the scope does not keep the lease.
    std::mem::forget(peer::scope());
    Ok(())
}

#[peer_test]
#[ignore = "run by `a_lease_ends_with_its_test`"]
async fn driven_2_looks() -> peer::Result {
    let port = LEASED.load(Ordering::Relaxed);
    assert!(port != 0 && holder(port) != Some(std::process::id()));
    assert_ne!(peer::free_port()?, port);
    Ok(())
}

#[test]
fn a_lease_ends_with_its_test() {
    let mut both = driven!("driven_1_leases");
    run(both.arg("resources::ports::driven_2_looks"))
        .passed()
        .says(&["2 passed"]);
}
