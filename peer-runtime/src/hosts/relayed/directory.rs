//! A relay's temporary directory, which contains the directories of the nodes on its host.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peer_base::util::name;
use peer_base::util::timeouts::Deadline;
use rustix::fs::FlockOperation::NonBlockingLockExclusive;
use rustix::fs::{
    AtFlags, CWD, StatVfsMountFlags, Timespec, Timestamps, UTIME_NOW, flock, statvfs, utimensat,
};

use crate::hosts::wire::FALLBACK_TEMP_DIR;
use crate::os::{self, secure_dir};
use crate::resources;

/// How often a relay marks its cached executable as in use. `hosts/command/start.sh` keeps an
/// unused build for ten times this interval.
const BUILD_TOUCH_INTERVAL: Duration = Duration::from_secs(60);
/// How old the directory of a dead relay must be before another relay removes it. Until then, a
/// user may still need the files to investigate a failure.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

/// The prefix of a relay directory's name.
const DIRECTORY_PREFIX: &str = "peer-relay-";
/// The lock file in a relay's directory. The relay holds the lock for as long as it runs.
const LOCK_FILE: &str = "lock";

#[derive(Debug)]
pub(super) struct RelayDirectory {
    path: PathBuf,
    /// The names of the subdirectories that must not be removed.
    kept_subdirectories: HashSet<OsString>,
    /// Whether the origin has shut down cleanly. If not, the files are kept, because they may help
    /// to find the cause.
    is_clean_shutdown: bool,
    /// A separate directory for copied programs, used if this directory is on a `noexec` mount.
    programs: Option<Box<Self>>,
    _lock: File,
}

impl RelayDirectory {
    pub(super) fn create() -> io::Result<Self> {
        let temporary = std::env::temp_dir();
        // A container image built from `scratch` has no temporary directory.
        let _ = fs::create_dir(&temporary);
        let mut made =
            Self::create_in(&temporary).or_else(|error| match std::env::var_os("TMPDIR") {
                None => Self::create_in(Path::new(FALLBACK_TEMP_DIR)).map_err(|_| error),
                Some(_) => Err(error),
            })?;
        if statvfs(&made.path)?
            .f_flag
            .contains(StatVfsMountFlags::NOEXEC)
        {
            let executable = cached_build().unwrap_or_else(|| FALLBACK_TEMP_DIR.into());
            made.programs = Some(Box::new(Self::create_in(&executable)?));
        }
        Ok(made)
    }

    fn create_in(temporary: &Path) -> io::Result<Self> {
        remove_abandoned(temporary);
        let path = loop {
            let path = temporary.join(name::random_name(DIRECTORY_PREFIX.trim_end_matches('-')));
            match secure_dir::create(&path) {
                // A process with the same pid in another container has already created this path,
                // so try another name.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(creation_error(&path, &error)),
                Ok(()) => break path,
            }
        };
        let with_path = |error: io::Error| creation_error(&path, &error);
        let lock = File::create(path.join(LOCK_FILE)).map_err(with_path)?;
        flock(&lock, NonBlockingLockExclusive).map_err(|error| with_path(error.into()))?;
        Ok(Self {
            path,
            kept_subdirectories: HashSet::new(),
            is_clean_shutdown: false,
            programs: None,
            _lock: lock,
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn programs_path(&self) -> &Path {
        self.programs.as_deref().unwrap_or(self).path()
    }

    /// Handles the subdirectory of a test that has ended. If `keeps` is true, marks it to be kept
    /// permanently. Otherwise returns its path for the caller to remove.
    pub(super) fn release_subdirectory(&mut self, name: OsString, keeps: bool) -> Option<PathBuf> {
        if keeps {
            self.kept_subdirectories.insert(name);
            return None;
        }
        Some(self.path.join(name))
    }

    pub(super) fn mark_clean_shutdown(&mut self) {
        self.is_clean_shutdown = true;
    }

    /// Removes everything that is not marked to be kept. After a lost connection, the files are
    /// left for a later relay to remove.
    pub(super) fn clean_up(self) -> io::Result<()> {
        if let Some(programs) = &self.programs {
            resources::remove(&programs.path)?;
        }
        let is_empty = fs::read_dir(&self.path)?
            .flatten()
            .all(|entry| entry.file_name() == OsStr::new(LOCK_FILE));
        if !self.is_clean_shutdown && !is_empty {
            return Ok(());
        }
        if self.kept_subdirectories.is_empty() {
            return resources::remove(&self.path);
        }
        for entry in fs::read_dir(&self.path)?
            .flatten()
            .filter(|entry| !self.kept_subdirectories.contains(&entry.file_name()))
        {
            match entry.file_name() == OsStr::new(LOCK_FILE) {
                true => fs::remove_file(entry.path())?,
                false => resources::remove(&entry.path())?,
            }
        }
        Ok(())
    }
}

/// Returns the folder of this executable in the host's build cache. Returns `None` in a container,
/// which has no cache.
fn cached_build() -> Option<PathBuf> {
    let build = format!("{:032x}", os::build_id());
    name::own_executable_path()
        .ancestors()
        .find(|folder| folder.ends_with(&build))
        .map(Path::to_owned)
}

/// Periodically marks this executable as in use, so that no machine that shares the cache removes
/// it.
pub(super) async fn keep_build_cached() {
    while let Some(build) = cached_build() {
        Deadline::after(BUILD_TOUCH_INTERVAL).wait().await;
        let now = Timespec {
            tv_sec: 0,
            tv_nsec: UTIME_NOW,
        };
        let times = Timestamps {
            last_access: now,
            last_modification: now,
        };
        // Update the timestamp off the I/O thread, because a file server may be slow. After an
        // error, the next iteration tries again.
        let _ =
            tokio::task::spawn_blocking(move || utimensat(CWD, build, &times, AtFlags::empty()))
                .await;
    }
}

fn creation_error(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("cannot create `{}`: {error}", path.display()),
    )
}

/// Removes the directories of relays that were killed.
fn remove_abandoned(temporary: &Path) {
    for entry in fs::read_dir(temporary).into_iter().flatten().flatten() {
        let path = entry.path();
        if !entry
            .file_name()
            .to_string_lossy()
            .starts_with(DIRECTORY_PREFIX)
            || !secure_dir::is_own(&path)
        {
            continue;
        }
        let lock = path.join(LOCK_FILE);
        let is_old = || {
            lock.metadata()
                .ok()?
                .modified()
                .ok()?
                .elapsed()
                .ok()
                .map(|age| age > ABANDONED_AFTER)
        };
        // Check the age first, because a new relay may not have locked its directory yet.
        if is_old() == Some(true)
            && File::open(&lock).is_ok_and(|lock| flock(&lock, NonBlockingLockExclusive).is_ok())
        {
            let _ = resources::remove(&path); // The next relay tries again.
        }
    }
}
