//! Reads the memory usage and the memory limits of control groups, in cgroup v1 and v2.

use std::fs;
use std::path::{Path, PathBuf};

use peer_report::facts::limits::Usage;

use crate::os::procfs::{ProcDir, ProcFields};

/// In cgroup v1, a limit above this value means that no limit is set.
const CGROUP_V1_UNLIMITED: u64 = 1 << 62;

/// Where one version of cgroups has its figures for memory.
struct MemoryHierarchy {
    root: PathBuf,
    limit_file: &'static str,
    usage_file: &'static str,
    /// The fields of `memory.stat` that add up to the file cache.
    cache_fields: [&'static str; 2],
}

impl MemoryHierarchy {
    fn v1(mount: &Path) -> Self {
        Self {
            root: mount.join("memory"),
            limit_file: "memory.limit_in_bytes",
            usage_file: "memory.usage_in_bytes",
            cache_fields: ["total_active_file", "total_inactive_file"],
        }
    }

    fn v2(mount: &Path) -> Self {
        Self {
            root: mount.to_owned(),
            limit_file: "memory.max",
            usage_file: "memory.current",
            cache_fields: ["active_file", "inactive_file"],
        }
    }

    /// Returns the usage of `group` without its file cache, or `None` if the group has no limit.
    fn usage(&self, group: &Path) -> Option<Usage> {
        let directory = self.root.join(group);
        let read_text = |file| fs::read_to_string(directory.join(file)).unwrap_or_default();
        let read_number = |file| read_text(file).trim().parse::<u64>().ok();

        // Without a limit, cgroup v2 has the word `max` here, and cgroup v1 a huge number.
        let limit = read_number(self.limit_file)?;
        if limit >= CGROUP_V1_UNLIMITED {
            return None;
        }

        let statistics = ProcFields(read_text("memory.stat"));
        let cached = self
            .cache_fields
            .iter()
            .filter_map(|field| statistics.number(field))
            .sum();
        let used = read_number(self.usage_file)?.saturating_sub(cached);
        Some(Usage { used, limit })
    }
}

/// Returns the memory usage of the control group that is closest to its limit, among the group of
/// the process and its ancestors.
pub(super) fn memory_usage(pid: u32) -> Option<Usage> {
    let membership = ProcDir::Id(pid).read_text("cgroup").unwrap_or_default();
    cgroup_memory_usage(Path::new("/sys/fs/cgroup"), &membership)
}

/// Like [`memory_usage`]. `membership` has a line `ID:CONTROLLERS:GROUP` for each hierarchy, and
/// the first hierarchy with a memory limit counts.
fn cgroup_memory_usage(mount: &Path, membership: &str) -> Option<Usage> {
    membership.lines().find_map(|line| {
        let (_id, rest) = line.split_once(':')?;
        let (controllers, group) = rest.split_once(':')?;
        let hierarchy = match controllers {
            "memory" => MemoryHierarchy::v1(mount),
            // The line of cgroup v2 names no controllers.
            "" => MemoryHierarchy::v2(mount),
            _ => return None,
        };

        Path::new(group.trim_start_matches('/'))
            .ancestors()
            .filter_map(|group| hierarchy.usage(group))
            .max_by_key(|usage| usage.percent())
    })
}

#[cfg(test)]
mod tests {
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
