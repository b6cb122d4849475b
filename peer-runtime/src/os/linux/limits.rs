//! Reads the resource usage and limits of processes from `/proc` and `/sys`, without affecting the
//! processes.

use std::collections::BTreeMap;
use std::fs;
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};

use peer_report::facts::limits::{Limits, Listener, MemoryLimit, Usage};

use super::cpu_turns::wait_for_cpu_turns;
use crate::os::listed_children;
use crate::os::procfs::{ProcDir, ProcFields, TcpState};

/// The maximum number of processes that are read per process tree.
const MAX_PROCESSES_PER_TREE: usize = 64;
/// In cgroup v1, a limit above this value means that no limit is set.
const CGROUP_V1_UNLIMITED: u64 = 1 << 62;

/// The listening sockets of each network namespace, keyed by inode number.
type ListenersByNamespace = BTreeMap<PathBuf, BTreeMap<u64, Listener>>;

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
    let mut all: Vec<Limits> = trees
        .iter()
        .map(|tree| read_tree_limits(tree, &mut namespaces))
        .collect();

    let has_queue = |limits: &Limits| {
        limits
            .listeners
            .iter()
            .any(|listener| listener.unaccepted > 0)
    };
    let queued: Vec<_> = trees
        .iter()
        .zip(&mut all)
        .filter(|(_, limits)| has_queue(limits))
        .collect();
    wait_for_cpu_turns(queued.iter().flat_map(|(tree, _)| tree.iter().copied()));
    namespaces.clear();
    for (tree, limits) in queued {
        limits.listeners = read_tree_limits(tree, &mut namespaces).listeners;
    }
    all
}

/// Lists a process and its descendants, but at most `most` processes.
pub(super) fn list_process_tree(root: u32, most: usize) -> Vec<u32> {
    let (mut all, mut next) = (vec![root], 0);
    while let Some(&pid) = all.get(next).filter(|_| all.len() < most) {
        all.extend(listed_children(pid).unwrap_or_default());
        next += 1;
    }
    all.truncate(most);
    all
}

fn read_tree_limits(pids: &[u32], namespaces: &mut ListenersByNamespace) -> Limits {
    let processes: Vec<MeasuredProcess> =
        pids.iter().map(|pid| MeasuredProcess::read(*pid)).collect();
    let nearest = |usage: &dyn Fn(&MeasuredProcess) -> Option<Usage>| {
        processes
            .iter()
            .filter_map(usage)
            .max_by_key(|usage| (usage.percent(), usage.used))
    };
    let memory = [
        (
            MemoryLimit::AddressSpace,
            nearest(&|process| process.memory_usage("VmSize", "Max address space")),
        ),
        (
            MemoryLimit::Data,
            nearest(&|process| process.memory_usage("VmData", "Max data size")),
        ),
        (
            MemoryLimit::ControlGroup,
            cgroup_memory_usage(
                Path::new("/sys/fs/cgroup"),
                &ProcDir::Id(pids[0]).read_text("cgroup").unwrap_or_default(),
            ),
        ),
    ];
    // Deduplicate by inode, since a child may have inherited a listening socket.
    let listeners: BTreeMap<u64, Listener> = processes
        .iter()
        .flat_map(|it| it.listeners(namespaces))
        .collect();
    Limits {
        descriptors: nearest(&MeasuredProcess::descriptor_usage),
        resident: processes
            .iter()
            .filter_map(|process| process.status.bytes("VmRSS"))
            .max(),
        memory: memory
            .into_iter()
            .filter_map(|(kind, usage)| Some((kind, usage?)))
            .collect(),
        listeners: listeners.into_values().collect(),
        open_ports: None,
    }
}

/// Returns the ports of all TCP listeners and UDP sockets in the network namespace of a process. A
/// daemon or a container's proxy may own the socket of a node. Returns `None` if the process has
/// exited, or belongs to another user.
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
    process.network_namespace().is_ok().then_some(ports)
}

struct MeasuredProcess {
    files: ProcDir,
    status: ProcFields,
    limits: ProcFields,
    /// The open descriptors. Empty if the process has exited or belongs to another user.
    descriptors: Vec<RawFd>,
}

impl MeasuredProcess {
    fn read(pid: u32) -> Self {
        let files = ProcDir::Id(pid);
        let (status, limits) = (
            files.status().unwrap_or_default(),
            files.limits().unwrap_or_default(),
        );
        Self {
            files,
            status,
            limits,
            descriptors: files.descriptors().collect(),
        }
    }

    /// Returns the number of open descriptors and the limit `RLIMIT_NOFILE`. The kernel applies the
    /// limit to descriptor numbers, so only descriptors numbered below the limit are counted.
    fn descriptor_usage(&self) -> Option<Usage> {
        let limit = self
            .limits
            .number("Max open files")
            .filter(|_| !self.descriptors.is_empty())?;
        Some(Usage {
            used: self
                .descriptors
                .iter()
                .filter(|fd| (**fd as u64) < limit)
                .count() as u64,
            limit,
        })
    }

    fn memory_usage(&self, field: &str, limit: &str) -> Option<Usage> {
        Some(Usage {
            used: self.status.bytes(field)?,
            limit: self.limits.number(limit)?,
        })
    }

    fn listeners(&self, namespaces: &mut ListenersByNamespace) -> Vec<(u64, Listener)> {
        let sockets: Vec<u64> = self
            .descriptors
            .iter()
            .filter_map(|fd| self.files.socket_inode(*fd))
            .collect();
        let Some(namespace) = self
            .files
            .network_namespace()
            .ok()
            .filter(|_| !sockets.is_empty())
        else {
            return Vec::new();
        };
        let all = namespaces.entry(namespace).or_insert_with(|| {
            let rows = self
                .files
                .tcp_table()
                .into_iter()
                .filter(|row| row.state == TcpState::Listening);
            rows.map(|row| {
                (
                    row.inode,
                    Listener {
                        port: row.local.port(),
                        unaccepted: row.queued,
                    },
                )
            })
            .collect()
        });
        sockets
            .into_iter()
            .filter_map(|inode| Some((inode, *all.get(&inode)?)))
            .collect()
    }
}

/// Returns the memory usage of the control group that is closest to its limit, among the groups in
/// `membership` and their ancestors.
fn cgroup_memory_usage(mount: &Path, membership: &str) -> Option<Usage> {
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (mount, limit, used, caches) = match controllers {
            "" => (
                mount.to_owned(),
                "memory.max",
                "memory.current",
                ["active_file", "inactive_file"],
            ),
            "memory" => (
                mount.join("memory"),
                "memory.limit_in_bytes",
                "memory.usage_in_bytes",
                ["total_active_file", "total_inactive_file"],
            ),
            _ => return None,
        };
        let usage = |group: &Path| {
            let file = |name| fs::read_to_string(mount.join(group).join(name)).unwrap_or_default();
            let number = |name| file(name).trim().parse::<u64>().ok();
            let limit = number(limit).filter(|limit| *limit < CGROUP_V1_UNLIMITED)?;
            let statistics = ProcFields(file("memory.stat"));
            let cached = caches
                .iter()
                .filter_map(|name| statistics.number(name))
                .sum();
            Some(Usage {
                used: number(used)?.saturating_sub(cached),
                limit,
            })
        };
        Path::new(path.trim_start_matches('/'))
            .ancestors()
            .filter_map(usage)
            .max_by_key(|usage| usage.percent())
    };
    membership.lines().find_map(of_line)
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
        let own = read_limits(&[std::process::id()]).remove(0);
        let found: Vec<_> = own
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
            own.descriptors
                .is_some_and(|it| (5..it.limit).contains(&it.used))
                && own.resident > Some(1 << 20)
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
            files: ProcDir::Own,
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

    #[test]
    fn the_fullest_control_group_counts_without_its_cache() {
        let mount = std::env::temp_dir().join(format!("peer-cgroup-{}", std::process::id()));
        for (file, text) in [
            ("ci/job/test/memory.max", "max\n"),
            ("ci/job/memory.max", "1000\n"),
            ("ci/job/memory.current", "990\n"),
            (
                "ci/job/memory.stat",
                "anon 400\ninactive_file 500\nactive_file 90\n",
            ),
            ("ci/memory.max", "9000\n"),
            ("ci/memory.current", "990\n"),
            ("memory/free/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/free/memory.usage_in_bytes", "70\n"),
            ("memory/old/memory.limit_in_bytes", "100\n"),
            ("memory/old/memory.usage_in_bytes", "70\n"),
        ] {
            fs::create_dir_all(mount.join(file).parent().unwrap()).unwrap();
            fs::write(mount.join(file), text).unwrap();
        }
        assert_eq!(
            cgroup_memory_usage(&mount, "0::/ci/job/test\n"),
            Some(Usage {
                used: 400,
                limit: 1000
            })
        );
        assert_eq!(
            cgroup_memory_usage(&mount, "5:cpu:/ci\n4:memory:/old\n0::/\n"),
            Some(Usage {
                used: 70,
                limit: 100
            })
        );
        assert_eq!(cgroup_memory_usage(&mount, "4:memory:/free\n0::/\n"), None);
        fs::remove_dir_all(mount).unwrap();
    }
}
