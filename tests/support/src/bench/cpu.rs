//! Sets the CPUs and the descriptor limit of this process and its children.

use std::io;
use std::sync::LazyLock;

use rustix::process::{Pid, Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// The CPUs that this process could use before the first call of [`bind`].
static ORIGINAL_CPUS: LazyLock<CpuSet> =
    LazyLock::new(|| sched_getaffinity(None).unwrap_or_else(|_| CpuSet::new()));

/// Binds every thread of this process and of its children to one CPU, or unbinds them. Nodes
/// inherit the binding of the keeper, which is a child.
pub fn bind(to_one_cpu: bool) -> io::Result<()> {
    let cpus = if to_one_cpu {
        only_first(&ORIGINAL_CPUS)
    } else {
        *ORIGINAL_CPUS
    };

    for thread in thread_ids("self")? {
        let children = std::fs::read_to_string(format!("/proc/self/task/{thread}/children"))?;
        for child in children.split_whitespace() {
            for child_thread in thread_ids(child)? {
                sched_setaffinity(Pid::from_raw(child_thread), &cpus)?;
            }
        }
        sched_setaffinity(Pid::from_raw(thread), &cpus)?;
    }
    Ok(())
}

fn only_first(cpus: &CpuSet) -> CpuSet {
    let first = (0..CpuSet::MAX_CPU)
        .find(|cpu| cpus.is_set(*cpu))
        .expect("a process has a CPU");
    let mut set = CpuSet::new();
    set.set(first);
    set
}

/// Lists the threads of the process with this name in `/proc`.
fn thread_ids(process: &str) -> io::Result<Vec<i32>> {
    let mut ids = Vec::new();
    for entry in std::fs::read_dir(format!("/proc/{process}/task"))? {
        let name = entry?.file_name();
        ids.push(name.to_string_lossy().parse().map_err(io::Error::other)?);
    }
    Ok(ids)
}

/// Raises the soft limit of open files: 500 peers need thousands of descriptors.
pub fn allow_many_descriptors() -> io::Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    setrlimit(Resource::Nofile, raised)?;
    Ok(())
}
