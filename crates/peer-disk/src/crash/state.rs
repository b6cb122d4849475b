//! The files of a disk after a power loss, which can be written into a new directory.
//!
//! Saved crash states contain these types, so a change of their fields needs a new version of that
//! format.

use std::collections::HashSet;
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt, lchown, symlink};
use std::path::{Component, Path};

use serde::{Deserialize, Serialize};

use super::content::{Content, PAGE};

#[derive(Clone, Serialize, Deserialize)]
pub struct DiskState {
    /// Each directory comes before its subdirectories.
    pub(super) entries: Vec<Entry>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    /// One relative path for each hard link.
    pub paths: Vec<OsString>,
    pub attributes: Attributes,
    pub content: Content,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Attributes {
    pub kind: Kind,
    pub mode: u32,
    pub user: u32,
    pub group: u32,
    /// The names and values of the extended attributes.
    pub extended: Vec<(Vec<u8>, Vec<u8>)>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    File,
    Directory,
    Symlink(OsString),
    /// A socket, a named pipe or a device. These store no data, and are not written into a new
    /// directory.
    Special,
}

impl DiskState {
    /// Whether each path is unique and leads only through directories of this state. If so, writing
    /// the state changes nothing outside its root.
    pub fn is_tree(&self) -> bool {
        let directories = self
            .entries
            .iter()
            .filter(|entry| entry.is_directory())
            .flat_map(|entry| &entry.paths);
        let directories: HashSet<&Path> =
            directories.map(Path::new).chain([Path::new("")]).collect();
        let mut seen = HashSet::new();
        self.entries
            .iter()
            .flat_map(|entry| &entry.paths)
            .map(Path::new)
            .all(|path| {
                path.components()
                    .all(|part| matches!(part, Component::Normal(_)))
                    && path
                        .parent()
                        .is_some_and(|parent| directories.contains(parent))
                    && seen.insert(path)
            })
    }

    /// Creates the files in the empty directory `root`.
    pub fn write(&self, root: &Path) -> io::Result<()> {
        let stored = self
            .entries
            .iter()
            .filter(|entry| entry.attributes.kind != Kind::Special);
        let stored = stored.filter_map(|entry| Some((root.join(entry.paths.first()?), entry)));
        let (directories, files): (Vec<_>, Vec<_>) =
            stored.partition(|(_, entry)| entry.is_directory());
        for (path, entry) in directories.iter().chain(&files) {
            match &entry.attributes.kind {
                Kind::Directory => fs::create_dir(path)?,
                Kind::Symlink(target) => symlink(target, path)?,
                _ => write_file(&entry.content, path)?,
            }
            entry.paths[1..]
                .iter()
                .try_for_each(|link| fs::hard_link(path, root.join(link)))?;
        }
        // The modes come last, because they may make a directory read-only.
        directories
            .iter()
            .chain(&files)
            .rev()
            .try_for_each(|(path, entry)| entry.attributes.apply(path))
    }
}

impl Entry {
    fn is_directory(&self) -> bool {
        self.attributes.kind == Kind::Directory
    }
}

fn write_file(content: &Content, path: &Path) -> io::Result<()> {
    let file = File::create_new(path)?;
    file.set_len(content.length())?;
    content
        .stored(0..u64::MAX)
        .try_for_each(|page| file.write_all_at(content.bytes(page), page * PAGE))?;
    content
        .modified
        .map_or(Ok(()), |modified| file.set_modified(modified))
}

impl Attributes {
    fn apply(&self, path: &Path) -> io::Result<()> {
        // Only root can give a file away. An ordinary user's nodes run as that user, who owns the
        // file already.
        let _ = lchown(path, Some(self.user), Some(self.group));
        if matches!(self.kind, Kind::Symlink(_)) {
            return Ok(());
        }
        for (name, value) in self
            .extended
            .iter()
            .filter(|(name, _)| name.starts_with(b"user."))
        {
            rustix::fs::lsetxattr(path, &name[..], value, rustix::fs::XattrFlags::empty())?;
        }
        fs::set_permissions(path, Permissions::from_mode(self.mode & 0o777))
    }
}
