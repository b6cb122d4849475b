//! Removes the directories that failed and killed runs have left, by the rule that also holds for
//! bundles: the files of a run are removed once it has ended, is old, and is not among the most
//! recent runs.
//!
//! Only a directory with a mark is removed. The mark is an extended attribute, so a test still gets
//! an empty directory. It includes the directory's name, so a directory that the user has renamed
//! stays.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use peer_base::util::timeouts::MIN_BUNDLE_RETENTION;
use peer_base::util::{name, setting, sort};
use rustix::fs::{XattrFlags, lgetxattr, lremovexattr, lsetxattr};

use crate::os::processes::{self, ProcessTableEntry};
use crate::os::{directory, secure_dir};

/// The number of most recent runs whose files are kept, including the current run.
const KEPT_RUNS: usize = 10;
/// How long a run in another container counts as running, because its processes cannot be seen.
const INVISIBLE_RUN_LIFETIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The attribute of a scope's directory: `<host>/<runner>/<process>/<name of the directory>`. The
/// first field is the [`process_table_name`].
const RUN_XATTR: &str = "user.peer.run";
/// The attribute of the parent of those directories. It names the last run that has pruned them.
const PRUNED_XATTR: &str = "user.peer.pruned";
/// An attribute with a longer value is read as missing.
const MAX_XATTR_BYTES: usize = 512;

/// Selects the runs to remove from `earlier`, which is ordered from old to new and lacks the
/// current run.
pub fn expired_runs<T>(
    earlier: &[T],
    last_changed: impl Fn(&T) -> SystemTime,
) -> impl Iterator<Item = &T> {
    earlier
        .iter()
        .rev()
        .skip(KEPT_RUNS - 1)
        .filter(move |run| is_older(last_changed(run), MIN_BUNDLE_RETENTION))
}

fn is_older(time: SystemTime, age: Duration) -> bool {
    time.elapsed().is_ok_and(|elapsed| elapsed > age)
}

/// Whether a run in another container counts as ended, given when its file has last changed.
pub(crate) fn has_invisible_run_ended(changed: SystemTime) -> bool {
    is_older(changed, INVISIBLE_RUN_LIFETIME)
}

/// Returns a name that is equal for the processes that see the same pids. It includes the pid
/// namespace, because a container may have the host name of its machine.
fn process_table_name() -> String {
    let host = name::short_host_name();
    match processes::pid_namespace() {
        Some(namespace) => format!("{host}:{namespace:x}"),
        None => host,
    }
}

/// Returns `<pid>-<start time>`, which differs from the identity of a later process with the same
/// pid. The start time is 0 if the process is not running.
fn process_identity(pid: u32) -> String {
    let start_time = match ProcessTableEntry::read(pid) {
        Some(process) if !process.has_ended() => process.start_time,
        _ => 0,
    };
    format!("{pid}-{start_time}")
}

/// Whether the process with this [`process_identity`] still runs.
fn is_running(identity: &str) -> bool {
    let Some((pid, start_time)) = identity.split_once('-') else {
        return false;
    };
    // The identity of a process that had already ended would match as long as its pid is unused.
    if start_time == "0" {
        return false;
    }
    pid.parse()
        .is_ok_and(|pid| process_identity(pid) == identity)
}

pub(super) fn read_xattr(path: &Path, name: &str) -> Option<String> {
    let mut value = [0_u8; MAX_XATTR_BYTES];
    let length = lgetxattr(path, name, &mut value).ok()?;
    String::from_utf8(value[..length].to_vec()).ok()
}

/// Whether the user has asked to keep all directories. Such a run prunes nothing, and is never
/// pruned.
pub(super) fn keeps_all_dirs() -> bool {
    setting::is_on("PEER_KEEP_DIRS")
}

/// Marks a directory as owned by the process `owner_pid`, in the run of the process `runner_pid`.
/// With `PEER_KEEP_DIRS`, it removes the mark instead, so that no run prunes the directory.
pub(super) fn mark_owner(directory: &Path, owner_pid: u32, runner_pid: u32) {
    if keeps_all_dirs() {
        // There is a mark only if a node without `PEER_KEEP_DIRS` has created the directory.
        let _ = lremovexattr(directory, RUN_XATTR);
        return;
    }

    let process = process_identity(owner_pid);
    let host = process_table_name();
    let runner = process_identity(runner_pid);
    let dir_name = directory.file_name().unwrap_or_default().display();
    let mark = format!("{host}/{runner}/{process}/{dir_name}");

    // On a file system without extended attributes, the directory is never pruned.
    let _ = lsetxattr(directory, RUN_XATTR, mark.as_bytes(), XattrFlags::empty());
}

/// Whether the run that has marked `directory` is visible from here, and still goes on.
pub(super) fn belongs_to_active_run(directory: &Path) -> bool {
    let Some(mark) = read_xattr(directory, RUN_XATTR) else {
        return false;
    };
    let runner = mark.split('/').nth(1);
    runner.is_some_and(is_running)
}

/// Records on `parent` that the run of the process `runner` prunes it. Returns false if that was
/// recorded already, or cannot be recorded. Under nextest, the process of each test would otherwise
/// list the directory.
pub(super) fn claim_pruning(parent: &Path, runner: u32) -> bool {
    let run = process_identity(runner);
    if read_xattr(parent, PRUNED_XATTR).as_ref() == Some(&run) {
        return false;
    }
    lsetxattr(parent, PRUNED_XATTR, run.as_bytes(), XattrFlags::empty()).is_ok()
}

/// A marked directory of this user.
struct RetainedDir {
    path: PathBuf,
    /// Identifies the run that the directory belongs to.
    run: String,
    changed: SystemTime,
    is_in_use: bool,
}

impl RetainedDir {
    /// Returns `None` if the directory has no valid mark, was renamed, or belongs to another user.
    fn read(path: PathBuf) -> Option<Self> {
        let mark = read_xattr(&path, RUN_XATTR)?;
        let fields: Vec<_> = mark.split('/').collect();
        let [host, runner, process, dir_name] = fields[..] else {
            return None;
        };

        let changed = path.metadata().ok()?.modified().ok()?;
        // The processes of another container or machine cannot be seen.
        let may_run_elsewhere = host != process_table_name() && !has_invisible_run_ended(changed);
        let is_in_use = may_run_elsewhere || is_running(runner) || is_running(process);

        let is_renamed = path.file_name()? != dir_name;
        if is_renamed || !secure_dir::is_own(&path) {
            return None;
        }
        Some(Self {
            path,
            run: format!("{host}/{runner}"),
            changed,
            is_in_use,
        })
    }
}

/// Removes the directories of old runs from `parent`.
pub(super) fn prune(parent: &Path) {
    let Ok(entries) = fs::read_dir(parent) else {
        return;
    };
    let retained = entries
        .flatten()
        .filter_map(|entry| RetainedDir::read(entry.path()))
        .collect();

    for path in removable_dirs(retained) {
        // Ignore errors: another run may be removing the same directory.
        let _ = directory::remove(&path);
    }
}

/// Returns the directories of the expired runs. A run stays whole while one of them is in use.
fn removable_dirs(retained: Vec<RetainedDir>) -> Vec<PathBuf> {
    let mut runs: HashMap<String, Vec<RetainedDir>> = HashMap::new();
    for directory in retained {
        runs.entry(directory.run.clone())
            .or_default()
            .push(directory);
    }

    let mut ended_runs: Vec<_> = runs
        .into_values()
        .filter(|run| !run.iter().any(|directory| directory.is_in_use))
        .collect();
    let last_changed = |run: &Vec<RetainedDir>| {
        run.iter()
            .map(|directory| directory.changed)
            .fold(SystemTime::UNIX_EPOCH, SystemTime::max)
    };
    sort::by_key(&mut ended_runs, last_changed);

    expired_runs(&ended_runs, last_changed)
        .flatten()
        .map(|directory| directory.path.clone())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retained_dir(run: u64, age_in_minutes: u64, is_in_use: bool) -> RetainedDir {
        let changed = SystemTime::now() - Duration::from_secs(60 * age_in_minutes);
        RetainedDir {
            path: run.to_string().into(),
            run: run.to_string(),
            changed,
            is_in_use,
        }
    }

    #[test]
    fn a_run_goes_if_it_has_ended_and_is_old_and_not_among_the_newest() {
        let recent = (1..=20).map(|run| retained_dir(run, run, false));
        assert!(removable_dirs(recent.collect()).is_empty());

        let old = (1..=11).map(|run| retained_dir(run, 100 + run, false));
        let directories = old.chain([
            retained_dir(1, 900, false),
            retained_dir(10, 900, false),
            retained_dir(11, 900, true),
        ]);
        assert_eq!(removable_dirs(directories.collect()), [Path::new("10"); 2]);
    }

    #[test]
    fn a_process_is_known_by_its_start() {
        let identity = process_identity(std::process::id());
        assert!(
            is_running(&identity)
                && !is_running(&format!("{identity}1"))
                && !is_running(&process_identity(u32::MAX))
        );
    }
}
