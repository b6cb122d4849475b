//! Reads the resource usage and limits of processes from `/proc` and `/sys`, without affecting the
//! processes.

use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::path::PathBuf;

use peer_report::facts::limits::{Limits, Listener, MemoryLimit, Usage};

use super::cpu_turns::wait_for_cpu_turns;
use super::memory_usage::memory_usage;
use crate::os::listed_children;
use crate::os::procfs::{ProcDir, ProcFields, TcpState};

/// The maximum number of processes that are read per process tree.
const MAX_PROCESSES_PER_TREE: usize = 64;

type ListenersByInode = BTreeMap<u64, Listener>;

/// A cache of the listening sockets of each network namespace.
type ListenersByNamespace = BTreeMap<PathBuf, ListenersByInode>;

/// Reads the limits of each process together with its descendants, since a script or a supervisor
/// may have started the actual server. Values that cannot be read are omitted.
///
/// Every connection spends a moment in the queue of its listener, including the connection of a
/// readiness probe. So if a queue is not empty, the server first gets its turn on a CPU, and then
/// its listeners are read again.
pub fn read_limits(pids: &[u32]) -> Vec<Limits> {
    let trees: Vec<Vec<u32>> = pids
        .iter()
        .map(|pid| list_process_tree(*pid, MAX_PROCESSES_PER_TREE))
        .collect();
    let mut namespaces = ListenersByNamespace::new();
    let mut tree_limits: Vec<Limits> = trees
        .iter()
        .map(|tree| read_tree_limits(tree, &mut namespaces))
        .collect();

    let has_queue = |limits: &Limits| {
        limits
            .listeners
            .iter()
            .any(|listener| listener.unaccepted > 0)
    };
    let trees_with_queue: Vec<_> = trees
        .iter()
        .zip(&mut tree_limits)
        .filter(|(_, limits)| has_queue(limits))
        .collect();
    wait_for_cpu_turns(
        trees_with_queue
            .iter()
            .flat_map(|(tree, _)| tree.iter().copied()),
    );

    // The cache has the queues from before the wait.
    namespaces.clear();
    for (tree, limits) in trees_with_queue {
        limits.listeners = read_tree_limits(tree, &mut namespaces).listeners;
    }
    tree_limits
}

/// Lists a process and its descendants, breadth first, but at most `max_count` processes.
pub(super) fn list_process_tree(root: u32, max_count: usize) -> Vec<u32> {
    let mut pids = vec![root];
    let mut next_parent = 0;
    while next_parent < pids.len() && pids.len() < max_count {
        let children = listed_children(pids[next_parent]).unwrap_or_default();
        pids.extend(children);
        next_parent += 1;
    }

    pids.truncate(max_count);
    pids
}

/// Reads the limits of one process tree. Its root is the first of `pids`.
fn read_tree_limits(pids: &[u32], namespaces: &mut ListenersByNamespace) -> Limits {
    let processes: Vec<MeasuredProcess> =
        pids.iter().map(|pid| MeasuredProcess::read(*pid)).collect();

    let address_space = highest_usage(&processes, |process| {
        process.memory_usage("VmSize", "Max address space")
    });
    let data = highest_usage(&processes, |process| {
        process.memory_usage("VmData", "Max data size")
    });
    let memory = [
        (MemoryLimit::AddressSpace, address_space),
        (MemoryLimit::Data, data),
        (MemoryLimit::ControlGroup, memory_usage(pids[0])),
    ];

    // Deduplicate by inode, since a child may have inherited a listening socket.
    let mut listeners = ListenersByInode::new();
    for process in &processes {
        listeners.extend(process.listeners(namespaces));
    }

    Limits {
        descriptors: highest_usage(&processes, MeasuredProcess::descriptor_usage),
        resident: processes
            .iter()
            .filter_map(|process| process.status.bytes("VmRSS"))
            .max(),
        memory: memory
            .into_iter()
            .filter_map(|(kind, usage)| Some((kind, usage?)))
            .collect(),
        listeners: listeners.into_values().collect(),
        // `read_open_ports` reads these separately.
        open_ports: None,
    }
}

/// Returns the ports of all TCP listeners and UDP sockets in the network namespace of a process.
/// The whole namespace counts, because a daemon or a container's proxy may own the socket of a
/// node. Returns `None` if the process has exited, or belongs to another user.
pub fn read_open_ports(pid: u32) -> Option<Vec<u16>> {
    let process = ProcDir::Id(pid);
    let listeners = process
        .tcp_table()
        .into_iter()
        .filter(|row| row.state == TcpState::Listening);
    let ports = listeners
        .chain(process.udp_table())
        .map(|row| row.local.port())
        .collect();

    // An unreadable table looks empty, so check that the process can still be inspected.
    let is_readable = process.network_namespace().is_ok();
    is_readable.then_some(ports)
}

struct MeasuredProcess {
    proc_dir: ProcDir,
    status: ProcFields,
    limits: ProcFields,
    /// The open descriptors. Empty if the process has exited or belongs to another user.
    descriptors: Vec<RawFd>,
}

impl MeasuredProcess {
    fn read(pid: u32) -> Self {
        let proc_dir = ProcDir::Id(pid);
        Self {
            proc_dir,
            status: proc_dir.status().unwrap_or_default(),
            limits: proc_dir.limits().unwrap_or_default(),
            descriptors: proc_dir.descriptors().collect(),
        }
    }

    /// Returns the number of open descriptors and the limit `RLIMIT_NOFILE`. The kernel applies the
    /// limit to descriptor numbers, so only descriptors numbered below the limit are counted.
    fn descriptor_usage(&self) -> Option<Usage> {
        if self.descriptors.is_empty() {
            return None;
        }

        let limit = self.limits.number("Max open files")?;
        let below_limit = self.descriptors.iter().filter(|fd| (**fd as u64) < limit);
        Some(Usage {
            used: below_limit.count() as u64,
            limit,
        })
    }

    fn memory_usage(&self, status_field: &str, limit_name: &str) -> Option<Usage> {
        Some(Usage {
            used: self.status.bytes(status_field)?,
            limit: self.limits.number(limit_name)?,
        })
    }

    /// Returns the TCP listeners that the process has open.
    fn listeners(&self, namespaces: &mut ListenersByNamespace) -> ListenersByInode {
        let socket_inodes: Vec<u64> = self
            .descriptors
            .iter()
            .filter_map(|fd| self.proc_dir.socket_inode(*fd))
            .collect();
        if socket_inodes.is_empty() {
            return ListenersByInode::new();
        }

        let Ok(namespace) = self.proc_dir.network_namespace() else {
            return ListenersByInode::new();
        };
        let in_namespace = namespaces
            .entry(namespace)
            .or_insert_with(|| read_namespace_listeners(self.proc_dir));

        socket_inodes
            .into_iter()
            .filter_map(|inode| Some((inode, *in_namespace.get(&inode)?)))
            .collect()
    }
}

/// Returns the usage of the process that is closest to its limit.
fn highest_usage(
    processes: &[MeasuredProcess],
    usage_of: impl Fn(&MeasuredProcess) -> Option<Usage>,
) -> Option<Usage> {
    processes
        .iter()
        .filter_map(usage_of)
        .max_by_key(|usage| (usage.percent(), usage.used))
}

/// Reads all TCP listeners in the network namespace of a process.
fn read_namespace_listeners(process: ProcDir) -> ListenersByInode {
    let mut listeners = ListenersByInode::new();
    for row in process.tcp_table() {
        if row.state == TcpState::Listening {
            let listener = Listener {
                port: row.local.port(),
                unaccepted: row.queued,
            };
            listeners.insert(row.inode, listener);
        }
    }
    listeners
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_listener_has_the_connections_that_it_has_not_accepted() {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = server.local_addr().unwrap();
        let _clients = [(); 3].map(|()| TcpStream::connect(address).unwrap());
        let _accepted = server.accept().unwrap();

        let limits = read_limits(&[std::process::id()]).remove(0);
        let found: Vec<_> = limits
            .listeners
            .iter()
            .filter(|listener| listener.port == address.port())
            .collect();
        assert_eq!(
            found,
            [&Listener {
                port: address.port(),
                unaccepted: 2
            }]
        );
        assert!(
            limits
                .descriptors
                .is_some_and(|usage| (5..usage.limit).contains(&usage.used))
                && limits.resident > Some(1 << 20)
        );
    }

    #[test]
    fn nothing_is_known_of_a_process_that_is_gone() {
        assert_eq!(read_limits(&[u32::MAX]), [Limits::default()]);
        assert_eq!(read_open_ports(u32::MAX), None);
    }

    #[test]
    fn only_soft_limits_that_are_set_count() {
        let process = MeasuredProcess {
            proc_dir: ProcDir::Own,
            status: ProcFields(
                "Name:\tkv\nVmSize:\t    2048 kB\nVmData:\t    1024 kB\n".to_owned(),
            ),
            limits: ProcFields(
                "Max data size  unlimited  unlimited  bytes\nMax open files  3  4096  files\n\
                 Max address space  4194304  unlimited  bytes\n"
                    .to_owned(),
            ),
            descriptors: vec![0, 1, 2, 1000],
        };
        assert_eq!(
            process.descriptor_usage(),
            Some(Usage { used: 3, limit: 3 })
        );
        assert_eq!(
            process.memory_usage("VmSize", "Max address space"),
            Some(Usage {
                used: 2 << 20,
                limit: 4 << 20
            })
        );
        assert_eq!(process.memory_usage("VmData", "Max data size"), None);
    }
}
