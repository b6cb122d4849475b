//! The directory of a scope. It is made when it is first used, and removed or kept when the scope
//! ends.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::util::mutex::Mutex;
use peer_node::diag::error::{Error, ErrorKind};

use super::annex::Annex;
use super::disposable::Disposable;
use super::{priv_dir_name, retention};
use crate::os::directory::remove;
use crate::os::processes::Seen;
use crate::os::secure_dir::{self, is_secure};
use crate::util::cargo;

const PRIV_DIR: &str = "priv_dir";

#[derive(Debug)]
pub(crate) struct PrivDir {
    /// The name of the test or the group. `None` for the root scope, which belongs to the whole
    /// process.
    owner: Option<String>,
    /// Set only in a node: the path that the origin chose for this directory, inside the directory
    /// of the scope that owns the node.
    given: OnceLock<PathBuf>,
    state: Mutex<PrivDirState>,
    keep: AtomicBool,
    disposable: Mutex<Option<Disposable>>,
    pub(crate) annex: Annex,
    /// Returns the process whose exit ends the run.
    runner: fn() -> u32,
}

#[derive(Debug)]
enum PrivDirState {
    Unnamed,
    /// The path has been chosen and passed to peers. A peer may already have created the directory.
    Planned(PathBuf),
    Made(PathBuf),
    /// The origin chose this directory, and is responsible for removing it.
    Given(PathBuf),
    Ended,
}

impl PrivDir {
    pub(super) fn new(owner: Option<&str>, runner: fn() -> u32) -> Self {
        Self {
            owner: owner.map(str::to_owned),
            given: OnceLock::new(),
            state: Mutex::new(PrivDirState::Unnamed),
            keep: AtomicBool::new(false),
            disposable: Mutex::new(None),
            annex: Annex::default(),
            runner,
        }
    }

    /// Makes a node use the directory that the origin chose. The origin is responsible for removing
    /// that directory.
    pub(crate) fn give(&self, given: &Path) {
        // Setting fails on a repeated call, which is harmless because the path is the same.
        let _ = self.given.set(given.to_owned());
    }

    /// Returns the path of the directory without creating it. Returns `None` after the scope has
    /// ended.
    pub(crate) fn plan(&self) -> Option<PathBuf> {
        let mut state = self.state.lock();
        if matches!(*state, PrivDirState::Unnamed) {
            if let Some(given) = self.given.get() {
                return Some(given.clone());
            }
            *state = PrivDirState::Planned(priv_dir_name::fresh(self.owner.as_deref()));
        }
        match &*state {
            PrivDirState::Planned(path) | PrivDirState::Made(path) | PrivDirState::Given(path) => {
                Some(path.clone())
            }
            PrivDirState::Unnamed | PrivDirState::Ended => None,
        }
    }

    /// Returns the path of the directory, if the directory exists and this scope is responsible for
    /// removing it.
    pub(crate) fn made(&self) -> Option<PathBuf> {
        match &*self.state.lock() {
            PrivDirState::Made(path) => Some(path.clone()),
            PrivDirState::Planned(path) if is_secure(path) => Some(path.clone()),
            PrivDirState::Unnamed
            | PrivDirState::Planned(_)
            | PrivDirState::Given(_)
            | PrivDirState::Ended => None,
        }
    }

    pub(crate) fn make(&self) -> Result<PathBuf, Error> {
        let mut state = self.state.lock();
        // In a node, try the directory that the origin chose. Creating it fails if the node runs on
        // another machine or as another user. The node then chooses its own directory.
        if let (PrivDirState::Unnamed, Some(given)) = (&*state, self.given.get())
            && make_both(given, self.runner).is_ok()
        {
            *state = PrivDirState::Given(given.clone());
        }
        loop {
            let (path, planned) = match &*state {
                PrivDirState::Made(path) | PrivDirState::Given(path) => return Ok(path.clone()),
                PrivDirState::Ended => return Err(ended()),
                PrivDirState::Planned(path) => (path.clone(), true),
                PrivDirState::Unnamed => (priv_dir_name::fresh(self.owner.as_deref()), false),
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
                Err(error) => return Err(not_made(&path, &error)),
            }
            retention::mark(&path, std::process::id(), (self.runner)());
            *state = PrivDirState::Made(path.clone());
            return Ok(path);
        }
    }

    /// Returns the path for the directory of the peer `name`. The peer creates the directory when
    /// it needs it.
    pub(crate) fn plan_for(&self, name: &str) -> Option<PathBuf> {
        Some(
            self.annex
                .locate(self.plan()?.join(priv_dir_name::of_peer(name))),
        )
    }

    pub(crate) fn make_for(&self, name: &str) -> Result<PathBuf, Error> {
        self.make_at_usual_place(name)
            .map(|usual| self.annex.locate(usual))
    }

    /// Like [`make_for`](Self::make_for), but returns the link if the directory is in the annex.
    pub(crate) fn make_at_usual_place(&self, name: &str) -> Result<PathBuf, Error> {
        let path = self.make()?.join(priv_dir_name::of_peer(name));
        // The peer may have changed the mode of its directory. The scope's directory still keeps
        // other users out.
        if !path.is_dir() && self.annex.locate(path.clone()) == path {
            secure_dir::create_or_open(&path).map_err(|error| not_made(&path, &error))?;
        }
        Ok(path)
    }

    /// Whether the directory is kept after the scope ends, even if the test passed.
    pub(crate) fn is_kept(&self) -> bool {
        self.keep.load(Ordering::Relaxed) || retention::keeps_all()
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
            .made()
            .filter(|_| !self.is_kept())
            .and_then(|path| Disposable::mark(&path));
    }

    /// Removes the directory, or returns its path if it is to be kept. Fails if the directory
    /// cannot be removed.
    pub(crate) fn end(&self, keep: bool) -> io::Result<Option<PathBuf>> {
        let keep = keep || self.is_kept();
        self.annex.end(keep);
        let path = match std::mem::replace(&mut *self.state.lock(), PrivDirState::Ended) {
            PrivDirState::Made(path) => path,
            PrivDirState::Planned(path) if is_secure(&path) => path,
            PrivDirState::Unnamed
            | PrivDirState::Planned(_)
            | PrivDirState::Given(_)
            | PrivDirState::Ended => {
                return Ok(None);
            }
        };
        self.prune_beside(&path, keep);
        if keep {
            // If a node has created the directory, it may have known neither the run nor its
            // settings.
            retention::mark(&path, std::process::id(), (self.runner)());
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
    fn prune_beside(&self, own: &Path, is_kept: bool) {
        static HAS_PRUNED: AtomicBool = AtomicBool::new(false);
        let Some(parent) = own.parent() else { return };
        let is_of_cargo = cargo::output_dir().is_some_and(|target| parent == target.join("tmp"));
        if (is_of_cargo || is_kept)
            && !retention::keeps_all()
            && !HAS_PRUNED.swap(true, Ordering::Relaxed)
            && (!is_of_cargo || retention::is_first_in_run(parent, (self.runner)()))
        {
            retention::prune(parent);
        }
    }
}

/// Makes the directory of a peer, and its parent.
fn make_both(path: &Path, runner: fn() -> u32) -> io::Result<()> {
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
            priv_dir_name::process_of(scope).filter(|pid| Seen::read(*pid).is_some())
    {
        // Outside nextest, a node does not know the run of its origin.
        retention::mark(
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

fn not_made(path: &Path, error: &io::Error) -> Error {
    Error::new(
        ErrorKind::Io,
        PRIV_DIR,
        format!("cannot create the directory `{}`: {error}", path.display()),
    )
    .hint(
        "private directories are in `tmp` of cargo's target directory, or else in `TMPDIR` or /tmp",
    )
}

fn ended() -> Error {
    Error::new(
        ErrorKind::NoScope,
        PRIV_DIR,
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
        let path = planned.plan().unwrap();
        // Simulate another user who has planted a symbolic link at the planned path.
        std::os::unix::fs::symlink("/tmp", &path).unwrap();
        let made = planned.make().unwrap();
        assert_ne!(made, path);
        let peer = PrivDir::new(None, std::process::id);
        peer.give(&path.join("db-1"));
        assert!(!peer.make().unwrap().starts_with(&path));
        fs::remove_file(&path).unwrap();
        for directory in [planned, peer] {
            directory.end(false).unwrap();
        }
    }

    #[test]
    fn directories_without_permission_are_removed() {
        let directory = PrivDir::new(Some("suite::closed"), std::process::id);
        let closed = directory.make_for("closed").unwrap();
        fs::create_dir(closed.join("inner")).unwrap();
        for folder in [closed.join("inner"), closed.clone()] {
            fs::set_permissions(folder, Permissions::from_mode(0o500)).unwrap();
        }
        make_writable(&directory.make().unwrap()).unwrap();
        assert_eq!(
            fs::metadata(closed.join("inner")).unwrap().mode() & 0o777,
            secure_dir::MODE
        );
        assert_eq!(directory.end(false).unwrap(), None);
    }
}
