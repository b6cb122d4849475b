//! The directory of a scope. It is made when it is first used, and removed or kept when the scope
//! ends.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::util::mutex::Mutex;
use peer_node::diag::error::{Error, ErrorKind};

use super::disposable::DisposableMark;
use super::temp_dir::ScopeTempDir;
use super::{priv_dir_name, retention};
use crate::os::directory::remove;
use crate::os::processes::ProcessTableEntry;
use crate::os::secure_dir::{self, is_secure};
use crate::util::cargo;

const OPERATION: &str = "priv_dir";

#[derive(Debug)]
pub(crate) struct PrivDir {
    /// The name of the test or the group. `None` for the root scope, which belongs to the whole
    /// process.
    owner: Option<String>,
    /// Set only in a node: the path that the origin chose for this directory, inside the directory
    /// of the scope that owns the node.
    assigned_path: OnceLock<PathBuf>,
    state: Mutex<PrivDirState>,
    keep: AtomicBool,
    disposable: Mutex<Option<DisposableMark>>,
    pub(crate) temp_dir: ScopeTempDir,
    /// Returns the process whose exit ends the run.
    runner_pid: fn() -> u32,
}

#[derive(Debug)]
enum PrivDirState {
    Unnamed,
    /// The path has been chosen and passed to peers. A peer may already have created the directory.
    Planned(PathBuf),
    Created(PathBuf),
    /// The origin chose this directory, and is responsible for removing it.
    Assigned(PathBuf),
    Ended,
}

impl PrivDir {
    pub(super) fn new(owner: Option<&str>, runner: fn() -> u32) -> Self {
        Self {
            owner: owner.map(str::to_owned),
            assigned_path: OnceLock::new(),
            state: Mutex::new(PrivDirState::Unnamed),
            keep: AtomicBool::new(false),
            disposable: Mutex::new(None),
            temp_dir: ScopeTempDir::default(),
            runner_pid: runner,
        }
    }

    /// Makes a node use the directory that the origin chose. The origin is responsible for removing
    /// that directory.
    pub(crate) fn assign_path(&self, given: &Path) {
        // Setting fails on a repeated call, which is harmless because the path is the same.
        let _ = self.assigned_path.set(given.to_owned());
    }

    /// Returns the path of the directory without creating it. Returns `None` after the scope has
    /// ended.
    pub(crate) fn planned_path(&self) -> Option<PathBuf> {
        let mut state = self.state.lock();
        if matches!(*state, PrivDirState::Unnamed) {
            if let Some(given) = self.assigned_path.get() {
                return Some(given.clone());
            }
            *state = PrivDirState::Planned(priv_dir_name::unused_path(self.owner.as_deref()));
        }
        match &*state {
            PrivDirState::Planned(path)
            | PrivDirState::Created(path)
            | PrivDirState::Assigned(path) => Some(path.clone()),
            PrivDirState::Unnamed | PrivDirState::Ended => None,
        }
    }

    /// Returns the path of the directory, if the directory exists and this scope is responsible for
    /// removing it.
    pub(crate) fn created_path(&self) -> Option<PathBuf> {
        match &*self.state.lock() {
            PrivDirState::Created(path) => Some(path.clone()),
            PrivDirState::Planned(path) if is_secure(path) => Some(path.clone()),
            PrivDirState::Unnamed
            | PrivDirState::Planned(_)
            | PrivDirState::Assigned(_)
            | PrivDirState::Ended => None,
        }
    }

    pub(crate) fn create(&self) -> Result<PathBuf, Error> {
        let mut state = self.state.lock();
        // In a node, try the directory that the origin chose. Creating it fails if the node runs on
        // another machine or as another user. The node then chooses its own directory.
        if let (PrivDirState::Unnamed, Some(given)) = (&*state, self.assigned_path.get())
            && create_with_parent(given, self.runner_pid).is_ok()
        {
            *state = PrivDirState::Assigned(given.clone());
        }
        loop {
            let (path, planned) = match &*state {
                PrivDirState::Created(path) | PrivDirState::Assigned(path) => {
                    return Ok(path.clone());
                }
                PrivDirState::Ended => return Err(scope_ended_error()),
                PrivDirState::Planned(path) => (path.clone(), true),
                PrivDirState::Unnamed => (priv_dir_name::unused_path(self.owner.as_deref()), false),
            };
            match secure_dir::create(&path) {
                Ok(()) => {}
                // A peer has already created the directory at the chosen path.
                Err(error)
                    if error.kind() == io::ErrorKind::AlreadyExists
                        && planned
                        && is_secure(&path) => {}
                // A process with the same pid in another container has created this directory, so
                // choose another name.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    *state = PrivDirState::Unnamed;
                    continue;
                }
                Err(error) => return Err(creation_error(&path, &error)),
            }
            retention::mark_owner(&path, std::process::id(), (self.runner_pid)());
            *state = PrivDirState::Created(path.clone());
            return Ok(path);
        }
    }

    /// Returns the path for the directory of the peer `name`. The peer creates the directory when
    /// it needs it.
    pub(crate) fn planned_peer_dir(&self, name: &str) -> Option<PathBuf> {
        Some(
            self.temp_dir.locate_peer_dir(
                self.planned_path()?
                    .join(priv_dir_name::peer_dir_name(name)),
            ),
        )
    }

    pub(crate) fn create_peer_dir(&self, name: &str) -> Result<PathBuf, Error> {
        self.create_peer_dir_entry(name)
            .map(|usual| self.temp_dir.locate_peer_dir(usual))
    }

    /// Like [`create_peer_dir`](Self::make_for), but returns the link if the directory is in the annex.
    pub(crate) fn create_peer_dir_entry(&self, name: &str) -> Result<PathBuf, Error> {
        let path = self.create()?.join(priv_dir_name::peer_dir_name(name));
        // The peer may have changed the mode of its directory. The scope's directory still keeps
        // other users out.
        if !path.is_dir() && self.temp_dir.locate_peer_dir(path.clone()) == path {
            secure_dir::create_or_open(&path).map_err(|error| creation_error(&path, &error))?;
        }
        Ok(path)
    }

    /// Whether the directory is kept after the scope ends, even if the test passed.
    pub(crate) fn is_kept(&self) -> bool {
        self.keep.load(Ordering::Relaxed) || retention::keeps_all_dirs()
    }

    pub(crate) fn keep(&self) {
        self.keep.store(true, Ordering::Relaxed);
        self.disposable.lock().take();
    }

    /// Lets a later run remove the directory if this process is killed, unless the directory is to
    /// be kept.
    pub(crate) fn make_disposable(&self) {
        let mut disposable = self.disposable.lock();
        *disposable = self
            .created_path()
            .filter(|_| !self.is_kept())
            .and_then(|path| DisposableMark::create(&path));
    }

    /// Removes the directory, or returns its path if it is to be kept. Fails if the directory
    /// cannot be removed.
    pub(crate) fn end(&self, keep: bool) -> io::Result<Option<PathBuf>> {
        let keep = keep || self.is_kept();
        self.temp_dir.end(keep);
        let path = match std::mem::replace(&mut *self.state.lock(), PrivDirState::Ended) {
            PrivDirState::Created(path) => path,
            PrivDirState::Planned(path) if is_secure(&path) => path,
            PrivDirState::Unnamed
            | PrivDirState::Planned(_)
            | PrivDirState::Assigned(_)
            | PrivDirState::Ended => {
                return Ok(None);
            }
        };
        self.prune_old_runs(&path, keep);
        if keep {
            // If a node has created the directory, it may have known neither the run nor its
            // settings.
            retention::mark_owner(&path, std::process::id(), (self.runner_pid)());
            return Ok(Some(path));
        }
        let why = |error| {
            io::Error::other(format!(
                "cannot remove the directory `{}`: {error}",
                path.display()
            ))
        };
        remove(&path).map_err(why)?;
        Ok(None)
    }

    /// Removes the directories of old runs: once in each run, or outside cargo's directory once in
    /// each process that keeps a directory.
    fn prune_old_runs(&self, own: &Path, is_kept: bool) {
        static HAS_PRUNED: AtomicBool = AtomicBool::new(false);
        let Some(parent) = own.parent() else { return };
        let is_of_cargo = cargo::target_dir().is_some_and(|target| parent == target.join("tmp"));
        if (is_of_cargo || is_kept)
            && !retention::keeps_all_dirs()
            && !HAS_PRUNED.swap(true, Ordering::Relaxed)
            && (!is_of_cargo || retention::claim_pruning(parent, (self.runner_pid)()))
        {
            retention::prune(parent);
        }
    }
}

/// Makes the directory of a peer, and its parent.
fn create_with_parent(path: &Path, runner: fn() -> u32) -> io::Result<()> {
    // The origin has made the directory of a node with another user, in a parent that only root can
    // change.
    let is_of_root = |parent: &Path| {
        parent
            .symlink_metadata()
            .is_ok_and(|it| it.uid() == 0 && it.mode() & 0o022 == 0)
    };
    if is_secure(path) && path.parent().is_some_and(is_of_root) {
        return Ok(());
    }
    if let Some(scope) = path.parent()
        && secure_dir::create(scope).is_ok()
        && let Some(origin) =
            priv_dir_name::creator_pid(scope).filter(|pid| ProcessTableEntry::read(*pid).is_some())
    {
        // Outside nextest, a node does not know the run of its origin.
        retention::mark_owner(
            scope,
            origin,
            Some(runner())
                .filter(|pid| *pid != std::process::id())
                .unwrap_or(origin),
        );
    }
    path.parent().map_or(Ok(()), secure_dir::create_or_open)?;
    secure_dir::create_or_open(path)
}

fn creation_error(path: &Path, error: &io::Error) -> Error {
    Error::new(
        ErrorKind::Io,
        OPERATION,
        format!("cannot create the directory `{}`: {error}", path.display()),
    )
    .hint(
        "private directories are in `tmp` of cargo's target directory, or else in `TMPDIR` or /tmp",
    )
}

fn scope_ended_error() -> Error {
    Error::new(
        ErrorKind::NoScope,
        OPERATION,
        "the scope has ended and removed its directory: the test or group that owned it is over",
    )
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::os::directory::make_writable;

    #[test]
    fn directories_of_others_are_not_used() {
        let planned = PrivDir::new(Some("suite::taken"), std::process::id);
        let path = planned.planned_path().unwrap();
        // Simulate another user who has planted a symbolic link at the planned path.
        std::os::unix::fs::symlink("/tmp", &path).unwrap();
        let made = planned.create().unwrap();
        assert_ne!(made, path);
        let peer = PrivDir::new(None, std::process::id);
        peer.assign_path(&path.join("db-1"));
        assert!(!peer.create().unwrap().starts_with(&path));
        fs::remove_file(&path).unwrap();
        for directory in [planned, peer] {
            directory.end(false).unwrap();
        }
    }

    #[test]
    fn directories_without_permission_are_removed() {
        let directory = PrivDir::new(Some("suite::closed"), std::process::id);
        let closed = directory.create_peer_dir("closed").unwrap();
        fs::create_dir(closed.join("inner")).unwrap();
        for folder in [closed.join("inner"), closed.clone()] {
            fs::set_permissions(folder, Permissions::from_mode(0o500)).unwrap();
        }
        make_writable(&directory.create().unwrap()).unwrap();
        assert_eq!(
            fs::metadata(closed.join("inner")).unwrap().mode() & 0o777,
            secure_dir::MODE
        );
        assert_eq!(directory.end(false).unwrap(), None);
    }
}
