//! Reads the titles and the TCP connections of process trees.

use std::collections::HashMap;
use std::net::SocketAddr;

use peer_report::facts::process::Process;

use super::limits::list_process_tree;
use crate::os::procfs::{ProcDir, TcpState};

/// The maximum number of processes that are read per tree. A database may have one for each
/// connection.
const MAX_PROCESSES_PER_TREE: usize = 1_000;

/// Reads each process, followed by its descendants.
pub fn read_process_trees(pids: &[u32]) -> Vec<Vec<Process>> {
    let mut namespaces = HashMap::new();
    let mut read = |pid| {
        let (files, mut connections) = (ProcDir::for_pid(pid), Vec::new());
        if let Ok(namespace) = files.network_namespace() {
            for (_, inode) in files.sockets() {
                connections.extend(
                    namespaces
                        .entry(namespace.clone())
                        .or_insert_with(|| connections_by_inode(files))
                        .get(&inode),
                );
            }
        }
        let words = files
            .read_strings("cmdline")
            .unwrap_or_default()
            .join(&b' ');
        Process {
            pid,
            title: String::from_utf8_lossy(&words).trim().to_owned(),
            connections,
        }
    };
    pids.iter()
        .map(|pid| {
            list_process_tree(*pid, MAX_PROCESSES_PER_TREE)
                .into_iter()
                .map(&mut read)
                .collect()
        })
        .collect()
}

/// The connections in the network namespace of a process. An IPv6 socket reports IPv4 addresses in
/// a mapped form.
fn connections_by_inode(process: ProcDir) -> HashMap<u64, [SocketAddr; 2]> {
    let canonical =
        |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let rows = process
        .tcp_table()
        .into_iter()
        .filter(|row| row.state != TcpState::Listening);
    rows.map(|row| (row.inode, [row.local, row.remote].map(canonical)))
        .collect()
}
