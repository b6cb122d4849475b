//! The *annex* of a scope: a second directory, in the system's temporary directory.
//!
//! Its path is short, and other users can pass through it, while the scope's directory is often
//! below a closed home directory. It holds the directories of `own_tmp`, and those of the peers
//! that run as another user. It is never kept.
//!
//! Its process holds a lock on it. If that process is killed together with its keeper, the next
//! annex's creator removes it.

use std::collections::HashMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use peer_base::util::mutex::Mutex;
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use rustix::fs::{Access, FlockOperation, flock};
use rustix::process::geteuid;

use super::priv_dir_name::{MAX_DIR_PATH_BYTES, ignores_modes};
use crate::os::{directory, secure_dir, untrusted_tree};

const PREFIX: &str = "peer-tmp-";
/// The length in bytes above which `TMPDIR` is passed over, to leave room for sockets.
const MAX_BASE_PATH_BYTES: usize = 48;
/// Others can pass through the annex, but can neither list nor change it. The sticky bit says that
/// it has been locked.
const MODE: u32 = 0o1711;

#[derive(Debug, Default)]
pub(crate) struct ScopeTempDir {
    path: OnceLock<PathBuf>,
    state: Mutex<ScopeTempDirState>,
}

#[derive(Debug, Default)]
struct ScopeTempDirState {
    /// The number of directories in the annex. It is created with the first one.
    entry_count: usize,
    /// The directories of peers in the annex, by their usual place.
    moved: HashMap<PathBuf, PathBuf>,
    lock: Option<File>,
    has_ended: bool,
}

impl ScopeTempDir {
    /// Returns the path without creating the directory.
    pub(crate) fn planned_path(&self) -> &Path {
        self.path.get_or_init(|| {
            base_dir().join(format!(
                "{PREFIX}{:012x}",
                UnwrapErr(SysRng).random::<u64>() >> 16
            ))
        })
    }

    /// Returns an unused path in the annex.
    fn allocate_path(&self, state: &mut ScopeTempDirState) -> io::Result<PathBuf> {
        if state.has_ended {
            return Err(io::Error::other("the scope has ended"));
        }
        if state.lock.is_none() {
            self.planned_path()
                .parent()
                .into_iter()
                .for_each(remove_abandoned);
            secure_dir::create(self.planned_path())?;
            // On a file system without locks, `sweep` gets no lock either.
            let _ = flock(
                &*state.lock.insert(File::open(self.planned_path())?),
                FlockOperation::LockExclusive,
            );
            fs::set_permissions(self.planned_path(), Permissions::from_mode(MODE))?;
        }
        state.entry_count += 1;
        Ok(self.planned_path().join(format!("_{}", state.entry_count)))
    }

    pub(crate) fn create_peer_tmp(&self) -> io::Result<PathBuf> {
        let mut state = self.state.lock();
        let path = self.allocate_path(&mut state)?;
        secure_dir::create(&path).map(|()| path)
    }

    /// Moves the directory of a peer into the annex, and leaves a link at its `usual` place.
    pub(crate) fn move_peer_dir_in(&self, usual: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        if state.moved.contains_key(usual) {
            return Ok(());
        }
        let numbered = self.allocate_path(&mut state)?;
        let name = usual
            .file_name()
            .filter(|name| !name.as_encoded_bytes().starts_with(b"_"));
        let named = name
            .map(|name| self.planned_path().join(name))
            .filter(|path| path.as_os_str().len() <= MAX_DIR_PATH_BYTES);
        let path = named.unwrap_or(numbered);
        // In the annex, no parent keeps other users out.
        fs::set_permissions(usual, Permissions::from_mode(secure_dir::MODE))?;
        untrusted_tree::move_tree(usual, &path)?;
        state.moved.insert(usual.to_owned(), path.clone());
        symlink(path, usual)
    }

    /// Returns where the directory with this `usual` place is.
    pub(super) fn locate_peer_dir(&self, usual: PathBuf) -> PathBuf {
        self.state
            .lock()
            .moved
            .get(&usual)
            .cloned()
            .unwrap_or(usual)
    }

    /// Removes the annex. With `keep`, the directories of peers first return to their usual places.
    pub(super) fn end(&self, keep: bool) {
        let state = std::mem::replace(
            &mut *self.state.lock(),
            ScopeTempDirState {
                has_ended: true,
                ..ScopeTempDirState::default()
            },
        );
        for (usual, path) in state
            .moved
            .iter()
            .filter(|(usual, path)| keep && usual.is_symlink() && path.exists())
        {
            if let Err(error) =
                fs::remove_file(usual).and_then(|()| untrusted_tree::move_tree(path, usual))
            {
                // A full disk may have room only for the name of this file.
                let _ = fs::write(
                    format!("{}.incomplete", usual.display()),
                    format!("cannot keep all files: {error}\n"),
                );
            }
        }
        if state.entry_count > 0 {
            // This can fail while the peers of an exiting program still run. The keeper then
            // removes the rest.
            let _ = directory::remove(self.planned_path());
        }
    }
}

/// Removes this user's annexes whose processes are gone.
fn remove_abandoned(base: &Path) {
    let was_locked = |path: &Path| {
        path.metadata()
            .is_ok_and(|found| found.mode() & 0o1777 == MODE)
    };
    let is_free = |file: File| flock(file, FlockOperation::NonBlockingLockExclusive).is_ok();
    for path in fs::read_dir(base)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
    {
        if is_scope_temp_dir(&path) && was_locked(&path) && File::open(&path).is_ok_and(is_free) {
            // Another process may be removing the same annex.
            let _ = directory::remove(&path);
        }
    }
}

/// Returns `TMPDIR` if it can hold an annex, and otherwise `/tmp`.
fn base_dir() -> PathBuf {
    let is_open = |path: &Path| path.metadata().is_ok_and(|found| found.mode() & 0o001 != 0);
    let fits = |path: &PathBuf| {
        path.as_os_str().len() <= MAX_BASE_PATH_BYTES
            && rustix::fs::access(path, Access::WRITE_OK).is_ok()
            // Only the peers of root can have another user.
            && (!geteuid().is_root() || path.ancestors().all(is_open))
            && !ignores_modes(path)
    };
    std::env::temp_dir()
        .canonicalize()
        .ok()
        .filter(fits)
        .unwrap_or_else(|| "/tmp".into())
}

/// Whether `path` is an annex of this user.
pub fn is_scope_temp_dir(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| name.as_encoded_bytes().starts_with(PREFIX.as_bytes()))
        && secure_dir::is_own(path)
}

/// Whether `path` is the link that stands for the directory of a peer with another user.
pub fn is_link_to_moved_dir(path: &Path) -> bool {
    path.read_link()
        .is_ok_and(|target| target.parent().is_some_and(is_scope_temp_dir))
        && path
            .symlink_metadata()
            .is_ok_and(|link| link.uid() == geteuid().as_raw())
        && path.parent().is_some_and(secure_dir::is_own)
}
