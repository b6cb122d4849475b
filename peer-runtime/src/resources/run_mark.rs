//! Marks a directory that all processes of a run share, so that a later run can prove that `peer`
//! has made it, and that it is no longer used.
//!
//! The mark is a file in the directory, with the text `<process table>/<runner>/<directory name>`.
//! So a directory that the user has renamed or copied has no valid mark. Each process that uses the
//! directory holds a shared lock on the file until it exits. Other containers see that lock, and so
//! do other machines if a network file system passes locks on.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use peer_base::util::mutex::Mutex;
use rustix::fs::{FlockOperation, flock};

use super::liveness::{is_running, process_identity, process_table_name};
use super::retention::{INVISIBLE_RUN_RETENTION, is_older};
use crate::os::secure_dir;
use crate::util::locked_file::LockedFile;

/// The name of the mark.
pub const FILE_NAME: &str = "peer-run.txt";

/// The marks that this process has locked, by their directories.
static HELD_MARKS: Mutex<BTreeMap<PathBuf, LockedFile>> = Mutex::new(BTreeMap::new());

/// Marks `directory` as one of the run of the process `runner_pid`, and locks the mark until this
/// process exits.
pub fn hold(directory: &Path, runner_pid: u32) {
    let mut held = HELD_MARKS.lock();
    // Another process of the run may have removed an empty directory, and created it again.
    if held.contains_key(directory) && directory.join(FILE_NAME).exists() {
        return;
    }

    // After an error, the directory has no valid mark, and is never removed.
    if let Ok(file) = create_and_lock(directory, runner_pid) {
        held.insert(directory.to_owned(), LockedFile { file });
    }
}

/// Undoes the lock of [`hold`]. NFS cannot remove a directory that has an open file.
pub fn release(directory: &Path) {
    HELD_MARKS.lock().remove(directory);
}

fn create_and_lock(directory: &Path, runner_pid: u32) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    let file = options.open(directory.join(FILE_NAME))?;
    rustix::io::retry_on_intr(|| flock(&file, FlockOperation::LockShared))?;

    // If several processes find the file empty, they write the same bytes at the same position.
    if file.metadata()?.len() == 0 {
        let runner = process_identity(runner_pid);
        let name = directory.file_name().unwrap_or_default().display();
        let text = format!("{}/{runner}/{name}", process_table_name());
        file.write_all_at(text.as_bytes(), 0)?;
    }
    Ok(file)
}

/// A directory of this user that has a valid mark.
#[derive(Debug)]
pub struct MarkedRun {
    directory: PathBuf,
    /// The identity of the runner. `None` if its processes cannot be seen from here.
    visible_runner: Option<String>,
}

impl MarkedRun {
    /// Returns `None` if `directory` is a link, belongs to another user, or has no valid mark.
    pub fn read(directory: &Path) -> Option<Self> {
        let mark = directory.join(FILE_NAME);
        if !secure_dir::is_own(directory) || !mark.symlink_metadata().ok()?.is_file() {
            return None;
        }

        let text = fs::read_to_string(mark).ok()?;
        let fields: Vec<_> = text.split('/').collect();
        let [process_table, runner, name] = fields[..] else {
            return None;
        };
        (directory.file_name()? == name).then(|| Self {
            directory: directory.to_owned(),
            visible_runner: (process_table == process_table_name()).then(|| runner.to_owned()),
        })
    }

    /// Whether no process uses the directory, and its run does not need it any more.
    pub fn is_abandoned(&self) -> bool {
        let is_needed = match &self.visible_runner {
            Some(runner) => is_running(runner),
            None => !self.is_unchanged_for(INVISIBLE_RUN_RETENTION),
        };
        !is_needed && self.is_unlocked()
    }

    /// Probes the lock by taking it, and releases it at once.
    fn is_unlocked(&self) -> bool {
        // NFS gives an exclusive lock only to a writer.
        let opened = File::options()
            .write(true)
            .open(self.directory.join(FILE_NAME));
        let Ok(file) = opened else {
            return false;
        };
        flock(&file, FlockOperation::NonBlockingLockExclusive)
            .map(|()| LockedFile { file })
            .is_ok()
    }

    /// Whether no entry of the directory has changed for `age`.
    fn is_unchanged_for(&self, age: Duration) -> bool {
        let modified = |entry: io::Result<fs::DirEntry>| -> io::Result<SystemTime> {
            entry?.metadata()?.modified()
        };
        fs::read_dir(&self.directory).is_ok_and(|mut entries| {
            entries.all(|entry| modified(entry).is_ok_and(|time| is_older(time, age)))
        })
    }
}

/// Removes the abandoned directories in `parent` that have not changed for `retention`.
///
/// Proof of ownership: the directory has a valid mark, no process holds the lock of that mark, and
/// the runner has ended, if it can be seen.
pub fn remove_abandoned(parent: &Path, retention: Duration) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        // This is only a shortcut, which saves reading the marks of all recent runs.
        let modified = entry.metadata().and_then(|metadata| metadata.modified());
        if !modified.is_ok_and(|time| is_older(time, retention)) {
            continue;
        }

        if let Some(run) = MarkedRun::read(&entry.path())
            && run.is_unchanged_for(retention)
            && run.is_abandoned()
        {
            // Another run may be removing the same directory.
            let _ = fs::remove_dir_all(&run.directory);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use peer_base::text::unique_name::random_name;

    use super::*;

    const HOUR: Duration = Duration::from_secs(60 * 60);

    #[test]
    fn only_marked_directories_that_no_run_uses_are_removed() {
        let parent = std::env::temp_dir().join(random_name("peer-run-marks"));
        let create = |name: &str, mark_text: Option<String>, age: Duration| {
            let directory = parent.join(name);
            fs::create_dir_all(&directory).unwrap();
            let file = directory.join(if mark_text.is_some() {
                FILE_NAME
            } else {
                "notes"
            });
            fs::write(&file, mark_text.unwrap_or_default()).unwrap();
            for path in [&file, &directory] {
                let opened = File::open(path).unwrap();
                opened.set_modified(SystemTime::now() - age).unwrap();
            }
            directory
        };
        let here = process_table_name();
        let this_process = process_identity(std::process::id());
        let year = 365 * 24 * HOUR;

        let abandoned = [
            create("run-1", Some(format!("{here}/1-0/run-1")), 2 * HOUR),
            create("run-2", Some("elsewhere/1-0/run-2".into()), year),
        ];
        let locked = [
            create("run-3", Some(format!("{here}/1-0/run-3")), year),
            create("run-4", Some("elsewhere/1-0/run-4".into()), year),
        ];
        for directory in &locked {
            hold(directory, u32::MAX);
        }
        let link = parent.join("run-5");
        symlink(
            create("saved/run-5", Some(format!("{here}/1-0/run-5")), year),
            &link,
        )
        .unwrap();
        let bystanders = [
            create("run-6", None, year),
            create("run-7", Some(String::new()), year),
            create("copy-of-run-1", Some(format!("{here}/1-0/run-1")), year),
            create("run-8", Some(format!("{here}/{this_process}/run-8")), year),
            create("run-9", Some("elsewhere/1-0/run-9".into()), 2 * HOUR),
            create("run-10", Some(format!("{here}/1-0/run-10")), Duration::ZERO),
        ];

        remove_abandoned(&parent, HOUR);
        assert!(MarkedRun::read(&link).is_none());
        for path in abandoned {
            assert!(!path.exists(), "{path:?}");
        }
        for path in bystanders.iter().chain(&locked).chain([&link]) {
            assert!(path.exists(), "{path:?}");
        }
        fs::remove_dir_all(parent).unwrap();
    }
}
