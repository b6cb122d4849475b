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

use rustix::fs::XattrFlags;
use serde::{Deserialize, Serialize};

use super::content::{FileContent, PAGE_SIZE};

/// One crash state, with the names, the attributes and the content of each of its files.
#[derive(Clone, Serialize, Deserialize)]
pub struct DiskState {
    /// Each directory comes before its subdirectories.
    pub(super) entries: Vec<Entry>,
}

/// A file, a directory or another inode of a crash state.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    /// One relative path for each hard link.
    pub paths: Vec<OsString>,
    pub attributes: FileAttributes,
    pub content: FileContent,
}

/// The metadata of a file. A power loss does not roll it back.
#[derive(Clone, Serialize, Deserialize)]
pub struct FileAttributes {
    pub kind: FileKind,
    pub mode: u32,
    pub user: u32,
    pub group: u32,
    /// The names and values of the extended attributes.
    pub extended: Vec<(Vec<u8>, Vec<u8>)>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileKind {
    File,
    Directory,
    /// A symbolic link with this target.
    Symlink(OsString),
    /// A socket, a named pipe or a device. These store no data, and are not written into a new
    /// directory.
    Special,
}

impl DiskState {
    /// Whether each path is unique and leads only through directories of this state. If so, writing
    /// the state changes nothing outside its root.
    pub fn is_tree(&self) -> bool {
        let mut directories: HashSet<&Path> = self
            .entries
            .iter()
            .filter(|entry| entry.is_directory())
            .flat_map(|entry| &entry.paths)
            .map(Path::new)
            .collect();
        // The root is the parent of each path that has one component.
        directories.insert(Path::new(""));

        let paths = self.entries.iter().flat_map(|entry| &entry.paths);
        let mut seen = HashSet::new();
        for path in paths.map(Path::new) {
            let has_only_names = path
                .components()
                .all(|component| matches!(component, Component::Normal(_)));
            let has_parent = path
                .parent()
                .is_some_and(|parent| directories.contains(parent));
            let is_unique = seen.insert(path);
            if !(has_only_names && has_parent && is_unique) {
                return false;
            }
        }
        true
    }

    /// Creates the files in the empty directory `root`.
    pub fn write_into(&self, root: &Path) -> io::Result<()> {
        let mut entries: Vec<&Entry> = self
            .entries
            .iter()
            .filter(|entry| entry.attributes.kind != FileKind::Special && !entry.paths.is_empty())
            .collect();
        // All directories come first, because the hard links of a file can be in any of them.
        entries.sort_by_key(|entry| !entry.is_directory());

        for entry in &entries {
            entry.create(root)?;
        }

        // The modes come last, because they may make a directory read-only.
        for entry in entries.iter().rev() {
            entry.attributes.apply(&root.join(&entry.paths[0]))?;
        }
        Ok(())
    }
}

impl Entry {
    fn is_directory(&self) -> bool {
        self.attributes.kind == FileKind::Directory
    }

    /// Creates the entry at its first path below `root`, and a hard link at each other path.
    fn create(&self, root: &Path) -> io::Result<()> {
        let path = root.join(&self.paths[0]);
        match &self.attributes.kind {
            FileKind::Directory => fs::create_dir(&path)?,
            FileKind::Symlink(target) => symlink(target, &path)?,
            _ => write_file(&self.content, &path)?,
        }

        for link in &self.paths[1..] {
            fs::hard_link(&path, root.join(link))?;
        }
        Ok(())
    }
}

/// Creates a file with this content. Its pages of zeros become holes.
fn write_file(content: &FileContent, path: &Path) -> io::Result<()> {
    let file = File::create_new(path)?;
    file.set_len(content.length())?;
    for page in content.stored_pages(0..u64::MAX) {
        file.write_all_at(content.page(page), page * PAGE_SIZE)?;
    }

    if let Some(modified) = content.modified {
        file.set_modified(modified)?;
    }
    Ok(())
}

impl FileAttributes {
    /// Gives the file at `path` this owner, this mode and these extended attributes.
    fn apply(&self, path: &Path) -> io::Result<()> {
        // Only root can give a file away. An ordinary user's nodes run as that user, who owns the
        // file already.
        let _ = lchown(path, Some(self.user), Some(self.group));
        if matches!(self.kind, FileKind::Symlink(_)) {
            return Ok(());
        }

        for (name, value) in &self.extended {
            if name.starts_with(b"user.") {
                rustix::fs::lsetxattr(path, &name[..], value, XattrFlags::empty())?;
            }
        }
        fs::set_permissions(path, Permissions::from_mode(self.mode & 0o777))
    }
}
