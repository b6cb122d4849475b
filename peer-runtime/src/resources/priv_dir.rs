//! The directory of a scope. It is made when it is first used, and removed or kept when the scope ends.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::util::mutex::Mutex;
use peer_base::util::setting;
use peer_node::diag::error::{Error, ErrorKind};

use super::priv_dir_name;
use crate::os::secure_dir::{self, is_secure};

const PRIV_DIR: &str = "priv_dir";
const KEEP: &str = "PEER_KEEP_DIRS";

#[derive(Debug)]
pub(crate) struct PrivDir {
    /// The name of the test or the group. `None` for the root scope, which belongs to the whole process.
    owner: Option<String>,
    /// Set only in a node: the path that the origin chose for this directory, inside the directory of the scope that
    /// owns the node.
    given: OnceLock<PathBuf>,
    state: Mutex<PrivDirState>,
    keep: AtomicBool,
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
    pub(super) fn new(owner: Option<&str>) -> Self {
        Self {
            owner: owner.map(str::to_owned),
            given: OnceLock::new(),
            state: Mutex::new(PrivDirState::Unnamed),
            keep: AtomicBool::new(false),
        }
    }

    /// Makes a node use the directory that the origin chose. The origin is responsible for removing that directory.
    pub(crate) fn give(&self, given: &Path) {
        // Setting fails on a repeated call, which is harmless because the path is the same.
        let _ = self.given.set(given.to_owned());
    }

    /// Returns the path of the directory without creating it. Returns `None` after the scope has ended.
    pub(crate) fn plan(&self) -> Option<PathBuf> {
        let mut state = self.state.lock();
        if matches!(*state, PrivDirState::Unnamed) {
            if let Some(given) = self.given.get() {
                return Some(given.clone());
            }
            *state = PrivDirState::Planned(priv_dir_name::fresh(self.owner.as_deref()));
        }
        match &*state {
            PrivDirState::Planned(path) | PrivDirState::Made(path) | PrivDirState::Given(path) => Some(path.clone()),
            PrivDirState::Unnamed | PrivDirState::Ended => None,
        }
    }

    /// Returns the path of the directory, if the directory exists and this scope is responsible for removing it.
    pub(crate) fn made(&self) -> Option<PathBuf> {
        match &*self.state.lock() {
            PrivDirState::Made(path) => Some(path.clone()),
            PrivDirState::Planned(path) if is_secure(path) => Some(path.clone()),
            PrivDirState::Unnamed | PrivDirState::Planned(_) | PrivDirState::Given(_) | PrivDirState::Ended => None,
        }
    }

    pub(crate) fn make(&self) -> Result<PathBuf, Error> {
        let mut state = self.state.lock();
        // In a node, try the directory that the origin chose. Creating it fails if the node runs on another machine or
        // as another user. The node then chooses its own directory.
        if let (PrivDirState::Unnamed, Some(given)) = (&*state, self.given.get())
            && make_both(given).is_ok()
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
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists && planned && is_secure(&path) => {}
                // A process with the same pid in another container has created this directory, so choose another name.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    *state = PrivDirState::Unnamed;
                    continue;
                }
                Err(error) => return Err(not_made(&path, &error)),
            }
            *state = PrivDirState::Made(path.clone());
            return Ok(path);
        }
    }

    /// Returns the path for the directory of the peer `name`. The peer creates the directory when it needs it.
    pub(crate) fn plan_for(&self, name: &str) -> Option<PathBuf> {
        Some(self.plan()?.join(priv_dir_name::of_peer(name)))
    }

    pub(crate) fn make_for(&self, name: &str) -> Result<PathBuf, Error> {
        let path = self.make()?.join(priv_dir_name::of_peer(name));
        // The peer may have changed the mode of its directory. The scope's directory still keeps other users out.
        if !path.is_dir() {
            secure_dir::create_or_open(&path).map_err(|error| not_made(&path, &error))?;
        }
        Ok(path)
    }

    /// Whether the directory is kept after the scope ends, even if the test passed.
    pub(crate) fn is_kept(&self) -> bool {
        self.keep.load(Ordering::Relaxed) || setting::is_on(KEEP)
    }

    pub(crate) fn keep(&self) {
        self.keep.store(true, Ordering::Relaxed);
    }

    /// Removes the directory, or returns its path if it is to be kept. Fails if the directory cannot be removed.
    pub(crate) fn end(&self, keep: bool) -> io::Result<Option<PathBuf>> {
        let path = match std::mem::replace(&mut *self.state.lock(), PrivDirState::Ended) {
            PrivDirState::Made(path) => path,
            PrivDirState::Planned(path) if is_secure(&path) => path,
            PrivDirState::Unnamed | PrivDirState::Planned(_) | PrivDirState::Given(_) | PrivDirState::Ended => {
                return Ok(None);
            }
        };
        if keep || self.is_kept() {
            return Ok(Some(path));
        }
        let why = |error| io::Error::other(format!("cannot remove the directory `{}`: {error}", path.display()));
        remove(&path).map_err(why)?;
        Ok(None)
    }
}

/// Makes the directory of a peer, and its parent.
fn make_both(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), secure_dir::create_or_open)?;
    secure_dir::create_or_open(path)
}

/// Removes a directory recursively, including subdirectories that lack write permission.
pub fn remove(path: &Path) -> io::Result<()> {
    let removed = match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            make_writable(path)?;
            fs::remove_dir_all(path)
        }
        removed => removed,
    };
    match removed {
        // The test has already removed the directory.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Gives this user full permissions on `folder` and all its subdirectories. Does not follow symbolic links.
fn make_writable(folder: &Path) -> io::Result<()> {
    fs::set_permissions(folder, Permissions::from_mode(secure_dir::MODE))?;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            make_writable(&entry.path())?;
        }
    }
    Ok(())
}

fn not_made(path: &Path, error: &io::Error) -> Error {
    Error::new(ErrorKind::Io, PRIV_DIR, format!("cannot create the directory `{}`: {error}", path.display()))
        .hint("private directories are in `tmp` of cargo's target directory, or else in `TMPDIR` or /tmp")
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
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn directories_of_others_are_not_used() {
        let planned = PrivDir::new(Some("suite::taken"));
        let path = planned.plan().unwrap();
        // Simulate another user who has planted a symbolic link at the planned path.
        std::os::unix::fs::symlink("/tmp", &path).unwrap();
        let made = planned.make().unwrap();
        assert_ne!(made, path);
        let peer = PrivDir::new(None);
        peer.give(&path.join("db-1"));
        assert!(!peer.make().unwrap().starts_with(&path));
        fs::remove_file(&path).unwrap();
        for directory in [planned, peer] {
            directory.end(false).unwrap();
        }
    }

    #[test]
    fn directories_without_permission_are_removed() {
        let directory = PrivDir::new(Some("suite::closed"));
        let closed = directory.make_for("closed").unwrap();
        fs::create_dir(closed.join("inner")).unwrap();
        for folder in [closed.join("inner"), closed.clone()] {
            fs::set_permissions(folder, Permissions::from_mode(0o500)).unwrap();
        }
        make_writable(&directory.make().unwrap()).unwrap();
        assert_eq!(fs::metadata(closed.join("inner")).unwrap().mode() & 0o777, secure_dir::MODE);
        assert_eq!(directory.end(false).unwrap(), None);
    }
}
