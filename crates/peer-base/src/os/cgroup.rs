//! Finds the control groups of a process and reads their files, in cgroup v1 and v2. On a system
//! without control groups, a process has none.

use std::fs;
use std::path::{Path, PathBuf};

use super::procfs::{ProcDir, ProcFields};

/// Where the hierarchies are mounted.
pub const MOUNT: &str = "/sys/fs/cgroup";

/// In cgroup v1, a limit above this value means that no limit is set.
const V1_UNLIMITED: u64 = 1 << 62;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CgroupVersion {
    V1,
    V2,
}

#[derive(Clone, Debug)]
pub struct ControlGroup {
    pub directory: PathBuf,
    pub version: CgroupVersion,
}

/// Returns a line `ID:CONTROLLERS:GROUP` for each hierarchy, or nothing if the process is gone.
pub fn membership(process: ProcDir) -> String {
    process.read_text("cgroup").unwrap_or_default()
}

impl ControlGroup {
    /// Lists the group of a process for a `controller` such as `pids`, and then its ancestors. The
    /// limits of all of them apply.
    pub fn of_process(process: ProcDir, controller: &str) -> Vec<Self> {
        Self::with_ancestors(MOUNT.as_ref(), &membership(process), controller)
    }

    /// Like [`Self::of_process`], for the result of [`membership`].
    ///
    /// A container may have its own group at the root of the mount, although `membership` has the
    /// whole path. Then only the last directory of the list exists.
    pub fn with_ancestors(mount: &Path, membership: &str, controller: &str) -> Vec<Self> {
        let group_of = |controller: &str| {
            membership.lines().find_map(|line| {
                let (_id, rest) = line.split_once(':')?;
                let (controllers, group) = rest.split_once(':')?;
                let is_match = controllers.split(',').any(|name| name == controller);
                is_match.then(|| Path::new(group.trim_start_matches('/')))
            })
        };

        // A controller belongs to one hierarchy. The line of cgroup v2 names no controllers.
        let (version, root, group) = match (group_of(controller), group_of("")) {
            (Some(group), _) => (CgroupVersion::V1, mount.join(controller), group),
            (None, Some(group)) => (CgroupVersion::V2, mount.to_owned(), group),
            (None, None) => return Vec::new(),
        };
        group
            .ancestors()
            .map(|group| Self {
                directory: root.join(group),
                version,
            })
            .collect()
    }

    /// Reads a file with one named value on each line. A missing file has no fields.
    pub fn fields(&self, file: &str) -> ProcFields {
        ProcFields(fs::read_to_string(self.directory.join(file)).unwrap_or_default())
    }

    /// Reads a file with one number. Returns `None` for a limit that is not set, which is the word
    /// `max` or a huge number.
    pub fn number(&self, file: &str) -> Option<u64> {
        let number = self.fields(file).0.trim().parse().ok()?;
        (number < V1_UNLIMITED).then_some(number)
    }

    pub fn memory_limit_file(&self) -> &'static str {
        match self.version {
            CgroupVersion::V1 => "memory.limit_in_bytes",
            CgroupVersion::V2 => "memory.max",
        }
    }

    pub fn memory_limit(&self) -> Option<u64> {
        self.number(self.memory_limit_file())
    }

    /// Returns the used bytes without the file cache, which the kernel can free.
    pub fn used_memory(&self) -> Option<u64> {
        let (file, cache_fields) = match self.version {
            CgroupVersion::V1 => (
                "memory.usage_in_bytes",
                ["total_active_file", "total_inactive_file"],
            ),
            CgroupVersion::V2 => ("memory.current", ["active_file", "inactive_file"]),
        };

        let statistics = self.fields("memory.stat");
        let cached = cache_fields
            .iter()
            .filter_map(|field| statistics.number(field))
            .sum();
        Some(self.number(file)?.saturating_sub(cached))
    }
}
