//! Removes the directories that failed and killed runs have left, by the rule that also holds for
//! bundles.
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

use crate::os::processes::ProcessTableEntry;
use crate::os::{directory, secure_dir};

/// The number of most recent runs whose files are kept, including the current run.
const KEPT_RUNS: usize = 10;
/// How long a run in another container counts as running, because its processes cannot be seen.
const INVISIBLE_RUN_LIFETIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The attribute of a scope's directory: `<host>/<runner>/<process>/<name of the directory>`.
const RUN_XATTR: &str = "user.peer.run";
/// The attribute of their parent that names the last run that has pruned it.
const PRUNED_XATTR: &str = "user.peer.pruned";

/// Selects the runs to remove from `earlier`, which is ordered from old to new and lacks the
/// current run.
pub fn expired_runs<T>(
    earlier: &[T],
    changed: impl Fn(&T) -> SystemTime,
) -> impl Iterator<Item = &T> {
    earlier
        .iter()
        .rev()
        .skip(KEPT_RUNS - 1)
        .filter(move |run| is_older(changed(run), MIN_BUNDLE_RETENTION))
}

fn is_older(time: SystemTime, age: Duration) -> bool {
    time.elapsed().is_ok_and(|elapsed| elapsed > age)
}

/// Names a running process, and no later one with its pid.
fn process_identity(pid: u32) -> String {
    format!(
        "{pid}-{}",
        ProcessTableEntry::read(pid)
            .filter(|seen| !seen.has_ended())
            .map_or(0, |seen| seen.start_time)
    )
}

fn is_running(process: &str) -> bool {
    let pid = process
        .split_once('-')
        .filter(|(_, started)| *started != "0")
        .and_then(|(pid, _)| pid.parse().ok());
    pid.is_some_and(|pid| process_identity(pid) == process)
}

pub(super) fn read_xattr(path: &Path, name: &str) -> Option<String> {
    let mut value = [0_u8; 512];
    let length = lgetxattr(path, name, &mut value).ok()?;
    String::from_utf8(value[..length].to_vec()).ok()
}

/// Whether the user has asked to keep all directories. Such a run prunes nothing, and is never
/// pruned.
pub(super) fn keeps_all_dirs() -> bool {
    setting::is_on("PEER_KEEP_DIRS")
}

/// Marks a directory as owned by `process`, in the run of the process `runner`.
pub(super) fn mark_owner(directory: &Path, process: u32, runner: u32) {
    if keeps_all_dirs() {
        // There is a mark only if a node without the variable has created the directory.
        let _ = lremovexattr(directory, RUN_XATTR);
        return;
    }
    let (own, file) = (
        process_identity(process),
        directory.file_name().unwrap_or_default().display(),
    );
    let mark = format!(
        "{}/{}/{own}/{file}",
        name::short_host_name(),
        process_identity(runner)
    );
    // On a file system without extended attributes, the directory is never pruned.
    let _ = lsetxattr(directory, RUN_XATTR, mark.as_bytes(), XattrFlags::empty());
}

/// Whether the run that has marked `directory` is visible from here, and still goes on.
pub(super) fn belongs_to_active_run(directory: &Path) -> bool {
    read_xattr(directory, RUN_XATTR)
        .is_some_and(|mark| mark.split('/').nth(1).is_some_and(is_running))
}

/// Returns true only to the first caller in a run. Under nextest, each test would otherwise list
/// the directory.
pub(super) fn claim_pruning(parent: &Path, runner: u32) -> bool {
    let run = process_identity(runner);
    read_xattr(parent, PRUNED_XATTR).as_ref() != Some(&run)
        && lsetxattr(parent, PRUNED_XATTR, run.as_bytes(), XattrFlags::empty()).is_ok()
}

struct RetainedDir {
    path: PathBuf,
    run: String,
    changed: SystemTime,
    is_in_use: bool,
}

impl RetainedDir {
    fn read(path: PathBuf) -> Option<Self> {
        let mark = read_xattr(&path, RUN_XATTR)?;
        let [host, runner, process, file] = mark.split('/').collect::<Vec<_>>()[..] else {
            return None;
        };
        let changed = path.metadata().ok()?.modified().ok()?;
        let is_unseen =
            host != name::short_host_name() && !is_older(changed, INVISIBLE_RUN_LIFETIME);
        let is_in_use = is_unseen || is_running(runner) || is_running(process);
        let is_ours = path.file_name()? == file && secure_dir::is_own(&path);
        is_ours.then(|| Self {
            path,
            run: format!("{host}/{runner}"),
            changed,
            is_in_use,
        })
    }
}

/// Removes the directories of old runs from `parent`.
pub(super) fn prune(parent: &Path) {
    let kept = fs::read_dir(parent)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| RetainedDir::read(entry.path()));
    // Ignore errors: another run may be removing the same directory.
    removable_dirs(kept.collect())
        .iter()
        .for_each(|path| drop(directory::remove(path)));
}

fn removable_dirs(kept: Vec<RetainedDir>) -> Vec<PathBuf> {
    let mut runs: HashMap<String, Vec<RetainedDir>> = HashMap::new();
    for directory in kept {
        runs.entry(directory.run.clone())
            .or_default()
            .push(directory);
    }
    let mut ended: Vec<_> = runs
        .into_values()
        .filter(|run| !run.iter().any(|it| it.is_in_use))
        .collect();
    let changed = |run: &Vec<RetainedDir>| {
        run.iter()
            .map(|it| it.changed)
            .fold(SystemTime::UNIX_EPOCH, SystemTime::max)
    };
    sort::by_key(&mut ended, changed);
    expired_runs(&ended, changed)
        .flatten()
        .map(|it| it.path.clone())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(run: u64, minutes: u64, is_in_use: bool) -> RetainedDir {
        let changed = SystemTime::now() - Duration::from_secs(60 * minutes);
        RetainedDir {
            path: run.to_string().into(),
            run: run.to_string(),
            changed,
            is_in_use,
        }
    }

    #[test]
    fn a_run_goes_if_it_has_ended_and_is_old_and_not_among_the_newest() {
        assert!(removable_dirs((1..=20).map(|run| kept(run, run, false)).collect()).is_empty());
        let old = (1..=11).map(|run| kept(run, 100 + run, false));
        let all = old.chain([
            kept(1, 900, false),
            kept(10, 900, false),
            kept(11, 900, true),
        ]);
        assert_eq!(removable_dirs(all.collect()), [Path::new("10"); 2]);
    }

    #[test]
    fn a_process_is_known_by_its_start() {
        let own = process_identity(std::process::id());
        assert!(
            is_running(&own)
                && !is_running(&format!("{own}1"))
                && !is_running(&process_identity(u32::MAX))
        );
    }
}
