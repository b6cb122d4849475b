//! Control groups with a limit, in cgroup v1 or v2.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::installed::skip_unavailable;
use crate::{Harness, command};

/// A control group with a limit. Its processes run in a group below it, so the limit is that of an
/// ancestor. Both groups are removed when this is dropped.
#[derive(Debug)]
pub struct LimitedGroup {
    directory: PathBuf,
    limit_file: PathBuf,
}

impl LimitedGroup {
    pub fn with_memory(bytes: usize) -> Self {
        Self::create("memory", ["memory.limit_in_bytes", "memory.max"], bytes)
    }

    pub fn with_tasks(count: usize) -> Self {
        Self::create("pids", ["pids.max"; 2], count)
    }

    /// Ignores the test where only the administrator may create control groups.
    fn create(controller: &str, [v1_file, v2_file]: [&str; 2], limit: usize) -> Self {
        let mount = Path::new("/sys/fs/cgroup");
        let v1_root = mount.join(controller);
        let (root, file) = if v1_root.is_dir() {
            (v1_root.as_path(), v1_file)
        } else {
            (mount, v2_file)
        };

        let directory = root.join(peer::random_name("peer"));
        let group = Self {
            limit_file: directory.join(file),
            directory,
        };
        let created = fs::create_dir_all(group.inner())
            .and_then(|()| fs::write(&group.limit_file, limit.to_string()));
        if let Err(error) = created {
            skip_unavailable(format!("needs a control group for {controller}: {error}"));
        }
        group
    }

    fn inner(&self) -> PathBuf {
        self.directory.join("inner")
    }

    pub fn limit_file(&self) -> &str {
        self.limit_file.to_str().unwrap()
    }

    /// A process joins the group by writing its id to this file.
    pub fn members_file(&self) -> PathBuf {
        self.inner().join("cgroup.procs")
    }

    /// A command that runs the subject with this full name in the group.
    pub fn subject(&self, name: &str) -> Command {
        let mut shell = command("sh");
        shell
            .args(["-c", r#"echo $$ > "$0" && exec "$@""#])
            .arg(self.members_file())
            .arg(Harness::Libtest.executable())
            .args(Harness::Libtest.arguments(name));
        shell
    }

    /// Waits until the group has no processes, and removes it. A keeper ends a moment after its
    /// origin.
    pub async fn remove_when_empty(self) {
        let members = fs::read_to_string(self.members_file()).unwrap();
        for pid in members.lines() {
            crate::ended(pid.parse().unwrap()).await;
        }
    }
}

impl Drop for LimitedGroup {
    fn drop(&mut self) {
        // This fails if a failed test has left a process.
        let _ = fs::remove_dir(self.inner());
        let _ = fs::remove_dir(&self.directory);
    }
}
