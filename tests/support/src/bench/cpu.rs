//! Sets the CPUs and the descriptor limit of this process and its children.

use rustix::process::{Pid, Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// Binds every thread of this process and of its children to one CPU, or unbinds them. Nodes
/// inherit the binding of the keeper, which is a child.
pub fn bind(bound: bool) -> std::io::Result<()> {
    static ALL: std::sync::OnceLock<CpuSet> = std::sync::OnceLock::new();
    let all = match ALL.get() {
        Some(all) => all,
        None => ALL.get_or_init(|| sched_getaffinity(None).unwrap_or_else(|_| CpuSet::new())),
    };
    let mut set = *all;
    if bound {
        let first = (0..CpuSet::MAX_CPU)
            .find(|cpu| all.is_set(*cpu))
            .expect("a process has a CPU");
        set.clear();
        set.set(first);
    }
    for thread in threads("self")? {
        for child in std::fs::read_to_string(format!("/proc/self/task/{thread}/children"))?
            .split_whitespace()
        {
            for thread in threads(child)? {
                sched_setaffinity(Pid::from_raw(thread), &set)?;
            }
        }
        sched_setaffinity(Pid::from_raw(thread), &set)?;
    }
    Ok(())
}

fn threads(process: &str) -> std::io::Result<Vec<i32>> {
    std::fs::read_dir(format!("/proc/{process}/task"))?
        .map(|thread| {
            thread?
                .file_name()
                .to_string_lossy()
                .parse()
                .map_err(std::io::Error::other)
        })
        .collect()
}

/// Raises the soft limit of open files: 500 peers need thousands of descriptors.
pub fn allow_many_descriptors() -> std::io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(
        Resource::Nofile,
        Rlimit {
            current: limit.maximum,
            maximum: limit.maximum,
        },
    )?)
}
