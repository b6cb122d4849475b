//! Reads the memory usage and the memory limits of control groups.

use std::path::Path;

use peer_report::facts::limits::Usage;

use crate::os::cgroup::{self, ControlGroup};
use crate::os::procfs::ProcDir;

/// Returns the memory usage of the control group that is closest to its limit, among the group of
/// the process and its ancestors.
pub(super) fn memory_usage(pid: u32) -> Option<Usage> {
    let membership = cgroup::membership(ProcDir::Id(pid));
    cgroup_memory_usage(Path::new(cgroup::MOUNT), &membership)
}

fn cgroup_memory_usage(mount: &Path, membership: &str) -> Option<Usage> {
    let usage = |group: &ControlGroup| {
        let limit = group.memory_limit()?;
        let used = group.used_memory()?;
        Some(Usage { used, limit })
    };
    ControlGroup::with_ancestors(mount, membership, "memory")
        .iter()
        .filter_map(usage)
        .max_by_key(|usage| usage.percent())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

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
