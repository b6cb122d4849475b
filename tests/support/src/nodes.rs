//! What the tests of nodes and of faults share with their subjects.

use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
#[cfg(unix)]
use std::os::linux::net::SocketAddrExt;
#[cfg(unix)]
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
#[cfg(unix)]
use std::os::unix::net::{SocketAddr, UnixStream};
use std::path::{Path, PathBuf};

use peer::prelude::*;
#[cfg(unix)]
use rustix::net::sockopt::socket_peercred;

use crate::deadline::DEADLINE;
use crate::lifeline::hold;
use crate::os::{process_exists, processes};
use crate::peers::goes_on;

/// The shutdown policies with which `stop` waits for the end of the process.
pub const WAITING_SHUTDOWNS: [Shutdown; 3] = [
    Shutdown::Halt,
    Shutdown::HaltWithin(DEADLINE),
    Shutdown::Graceful(DEADLINE),
];

/// The number of repetitions in a test of limits: `usual`, or `full` if `LIMITS_FULL` is set.
/// Under Wine, a start takes twenty times as long as on Linux, so Windows has a tenth of `usual`.
pub fn rounds(usual: usize, full: usize) -> usize {
    if std::env::var_os("LIMITS_FULL").is_some() {
        full
    } else if cfg!(windows) {
        usual.div_ceil(10)
    } else {
        usual
    }
}

/// Asserts that a process has ended and is reaped. Unlike [`crate::is_gone`], it accepts a zombie
/// on no back end.
#[track_caller]
pub fn assert_reaped(pid: u32) {
    assert!(!process_exists(pid), "process {pid} still exists");
}

/// Whether every thread of the process is stopped.
#[cfg(unix)] // Needs /proc.
#[track_caller]
pub fn is_stopped(pid: u32) -> bool {
    let mut threads = fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    threads.all(|thread| {
        let status = fs::read_to_string(thread.unwrap().path().join("status")).unwrap();
        // A thread that waits in the kernel (D) for the child that it starts stands still, too.
        status.contains("\nState:\tT") || status.contains("\nState:\tD")
    })
}

/// The process that leases the port. It listens on an abstract socket that is named after the port.
///
/// Another test may lease a port as soon as it is returned. So to see that a lease has ended,
/// compare the process.
#[cfg(unix)] // Needs Unix sockets.
pub fn lease_holder(port: u16) -> Option<u32> {
    let address = SocketAddr::from_abstract_name(format!("peer-port/{port}")).unwrap();
    let connection = UnixStream::connect_addr(&address).ok()?;
    let holder = socket_peercred(&connection).unwrap().pid;
    Some(holder.as_raw_nonzero().get().unsigned_abs())
}

/// The permissions of a file, without its type.
#[cfg(unix)] // Needs file modes.
#[track_caller]
pub fn permissions(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o7777
}

/// Asserts that a folder contains only the locks of the node budget. They are fifos, which hold no
/// data, and only their owner can open them. The record of a lock's holder has only that process's
/// pid and start time.
#[cfg(unix)] // Needs file modes.
#[track_caller]
pub fn assert_has_only_private_locks(folder: &Path) {
    let entries = fs::read_dir(folder).unwrap();
    let names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names, ["peer"]);

    let locks = folder.join("peer");
    assert_eq!(permissions(&locks), 0o700);
    for lock in fs::read_dir(locks).unwrap() {
        let lock = lock.unwrap();
        let name = lock.file_name().into_string().unwrap();
        assert!(name == "turn" || name.starts_with("slot-"), "{name}");
        if name.ends_with(".holder") {
            let record = fs::read_to_string(lock.path()).unwrap();
            let (pid, start_time) = record.split_once(' ').unwrap();
            // In a container, the namespace follows the pid.
            let (pid, namespace) = pid.split_once('_').unwrap_or((pid, "0"));
            assert!(pid.parse::<u32>().is_ok(), "{record}");
            assert!(u64::from_str_radix(namespace, 16).is_ok(), "{record}");
            assert!(start_time.parse::<u64>().is_ok(), "{record}");
            continue;
        }
        assert!(lock.file_type().unwrap().is_fifo(), "{name}");
        assert_eq!(permissions(&lock.path()), 0o600, "{name}");
    }
}

#[remote]
pub fn own_name() -> String {
    peer::node::name()
}

#[remote]
pub fn own_pid() -> u32 {
    std::process::id()
}

#[remote]
pub fn own_args() -> Vec<OsString> {
    peer::node::args()
}

#[remote]
pub fn own_priv_dir() -> PathBuf {
    peer::priv_dir().unwrap()
}

#[remote]
pub fn working_directory() -> PathBuf {
    std::env::current_dir().unwrap()
}

/// Connects to a [`crate::Lifeline`], and holds the connection until this node ends.
#[remote]
pub fn hold_lifeline(port: u16) {
    hold(port);
}

/// Leases a port until this node ends.
#[remote]
pub fn lease_port() -> u16 {
    peer::free_port().unwrap()
}

/// Listens on a loopback port until this node ends.
#[remote]
pub fn listen(port: u16) -> Result<(), String> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    std::mem::forget(listener.map_err(|error| error.to_string())?);
    Ok(())
}

#[remote]
pub async fn never_return() {
    std::future::pending().await
}

#[remote]
pub fn halt_with(status: i32) {
    peer::node::halt(status);
}

/// Keeps a processor of the node busy and blocks its runtime and 20 more threads, until it ends.
pub fn occupy_threads(node: &Peer) {
    node.cast(spin, ());
    for _ in 0..20 {
        node.cast(block_thread, ());
        node.cast(block_runtime_thread, ());
    }
}

#[remote]
pub fn spin() {
    // busy: keeps a processor busy until the node is killed.
    loop {
        std::hint::spin_loop();
    }
}

#[remote]
pub fn block_thread() {
    loop {
        std::thread::park();
    }
}

#[remote]
async fn block_runtime_thread() {
    block_thread();
}

/// Asserts that a peer that runs this executable behind a prefix is a node like any other.
pub async fn assert_is_node_of_this_build(peer: &Peer) -> peer::Result {
    // A node of another build would refuse `call`, and accept only `apply`.
    let pid = peer.os_pid().unwrap();
    assert_eq!(peer.call(own_pid, ()).await?, pid);
    let applied: u32 = peer.apply(module_path!(), "own_pid", ()).await?;
    assert_eq!(applied, pid);
    goes_on(peer).await;

    let host_of = |node: String| node.split_once('@').unwrap().1.to_owned();
    assert_eq!(host_of(peer.node()), host_of(peer::node::name()));
    Ok(())
}

/// Sends one line to the fixture `server`, and returns its answer.
pub fn ask_server(port: u16, line: &str) -> String {
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    server.set_read_timeout(Some(DEADLINE)).unwrap();
    writeln!(server, "{line}").unwrap();

    let mut answer = String::new();
    // A server that quits may reset the connection.
    let _ = BufReader::new(server).read_line(&mut answer);
    answer.trim_end().to_owned()
}

/// The port of a node that runs the fixture `server`.
pub async fn port_of_server(server: &Peer) -> peer::Result<u16> {
    let port: Option<u16> = server.apply("server", "port", ()).await?;
    Ok(port.ok_or("the server has started, but does not listen")?)
}

/// The processes of this machine that belong to a user.
#[cfg(unix)] // Needs users.
pub fn processes_of_user(user: u32) -> Vec<u32> {
    let belongs_to_user = |pid: &u32| {
        // A process that has just ended has no metadata.
        fs::metadata(format!("/proc/{pid}")).is_ok_and(|process| process.uid() == user)
    };
    processes().into_iter().filter(belongs_to_user).collect()
}
