//! Reads the titles and the TCP connections of process trees.
//!
//! A *title* is the command line as `ps` shows it. Servers such as PostgreSQL rewrite it to say
//! what the process is doing.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use peer_report::facts::process::Process;

use super::limits::list_process_tree;
use crate::os::procfs::{ProcDir, TcpState};

/// The maximum number of processes that are read per tree. A database may have one for each
/// connection.
const MAX_PROCESSES_PER_TREE: usize = 1_000;

/// The local and the remote address of each connection, by the inode number of its socket.
type ConnectionsByInode = HashMap<u64, [SocketAddr; 2]>;

/// Reads each process, followed by its descendants.
pub fn read_process_trees(pids: &[u32]) -> Vec<Vec<Process>> {
    let mut namespaces = HashMap::new();
    let mut trees = Vec::new();

    for root in pids {
        let tree = list_process_tree(*root, MAX_PROCESSES_PER_TREE)
            .into_iter()
            .map(|pid| read_process(pid, &mut namespaces))
            .collect();
        trees.push(tree);
    }
    trees
}

/// Reads one process. `namespaces` caches the connections of each network namespace.
fn read_process(pid: u32, namespaces: &mut HashMap<PathBuf, ConnectionsByInode>) -> Process {
    let proc_dir = ProcDir::for_pid(pid);

    let mut connections = Vec::new();
    if let Ok(namespace) = proc_dir.network_namespace() {
        for (_, inode) in proc_dir.sockets() {
            // The lookup is inside the loop, so that a process without sockets reads no table.
            let in_namespace = namespaces
                .entry(namespace.clone())
                .or_insert_with(|| connections_by_inode(proc_dir));
            if let Some(connection) = in_namespace.get(&inode) {
                connections.push(*connection);
            }
        }
    }

    let words = proc_dir.read_strings("cmdline").unwrap_or_default();
    let command_line = words.join(&b' ');
    Process {
        pid,
        title: String::from_utf8_lossy(&command_line).trim().to_owned(),
        connections,
    }
}

/// The connections in the network namespace of a process.
fn connections_by_inode(process: ProcDir) -> ConnectionsByInode {
    // An IPv6 socket reports IPv4 addresses in a mapped form.
    let canonical =
        |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());

    process
        .tcp_table()
        .into_iter()
        .filter(|row| row.state != TcpState::Listening)
        .map(|row| (row.inode, [canonical(row.local), canonical(row.remote)]))
        .collect()
}
