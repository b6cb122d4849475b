//! Restores the peer's directory from its image. No process of the peer runs during the restore.
//!
//! A file keeps its inode where that is possible, and only its changed pages are written. The
//! durable path of a file may be occupied, or its parent directory may be missing. So each file
//! that needs other names waits in a *staging directory* until the way is free:
//!
//! ```text
//! the image has       logs/, logs/a = "old", b = "kept"
//! the directory has   b = "old, new" (it was logs/a), c = "unsynced"
//!
//! 1. revert each surviving file    stage/0 = "old" (moved from b), stage/1 = "kept" (recreated)
//! 2. remove what is not durable    c is deleted
//! 3. create missing directories    logs/ is created
//! 4. give the files their names    stage/0 becomes logs/a, and stage/1 becomes b
//! ```
//!
//! Nothing outside the directory is modified: symbolic links are never followed, and a file that
//! has a hard link outside the directory is replaced instead of being rewritten in place.

use std::collections::BTreeMap;
use std::fs::{self, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

use peer_base::text::unique_name::random_name;
use peer_report::facts::disk::loss::{FileLoss, NameChange, PowerLoss};

use super::image::Image;
use super::live_tree::{self, Listing, with_path};
use super::mirror;
use super::names::InodeTree;
use crate::crash::{FileContent, PAGE_SIZE};
use crate::os::{BirthId, Inode, InodeId, is_mount_point};

/// The mode bits that let the owner list, change and enter a directory.
const OWNER_ACCESS: u32 = 0o700;

/// A file that survives the power loss. It can be of any type except a directory.
struct Survivor<'a> {
    inode: &'a Inode,
    /// The file's paths in the image. The list is sorted, and not empty.
    durable_paths: Vec<&'a Path>,
    /// The file's paths in the real directory. The list is sorted, and empty if the peer has
    /// deleted the file or moved it away.
    current_paths: Vec<&'a Path>,
}

type Survivors<'a> = BTreeMap<InodeId, Survivor<'a>>;

/// A file in the staging directory.
struct StagedFile<'a> {
    staging_path: PathBuf,
    durable_paths: &'a [&'a Path],
}

/// One restore in progress.
struct Restorer<'a> {
    image: &'a Image,
    /// The real directory before the restore.
    current: &'a Listing,
    durable: &'a InodeTree,
    /// What has been undone so far, for the report.
    losses: Vec<FileLoss>,
    /// The directories that were temporarily made writable, with their original permissions.
    unlocked_directories: BTreeMap<PathBuf, Permissions>,
}

/// Makes the real directory equal to the image, and returns what that has undone.
///
/// Proof of ownership: each entry is in the directory that `peer` has created for the peer. No link
/// is followed, a mount point is refused, and a file with a name elsewhere is not written.
pub(super) fn restore(image: &Image) -> io::Result<PowerLoss> {
    let current = live_tree::walk(&image.names.root_path)?;
    let durable = image.names.tree();
    if let Some(path) = current.keys().find(|path| is_mount_point(path)) {
        return Err(with_path(path)(io::Error::other("it is a mount point")));
    }

    let restorer = Restorer {
        image,
        current: &current,
        durable: &durable,
        losses: Vec::new(),
        unlocked_directories: BTreeMap::new(),
    };
    let losses = restorer.run()?;

    let had_files = current.values().any(Metadata::is_file)
        || durable.values().any(|inode| inode.kind.is_file());
    Ok(PowerLoss::new(losses, had_files))
}

fn find_survivors<'a>(current: &'a Listing, durable: &'a InodeTree) -> Survivors<'a> {
    let mut survivors = Survivors::new();

    for (path, inode) in durable.iter().filter(|(_, inode)| !inode.kind.is_dir()) {
        let survivor = survivors.entry(inode.id).or_insert(Survivor {
            inode,
            durable_paths: Vec::new(),
            current_paths: Vec::new(),
        });
        survivor.durable_paths.push(path);
    }

    for (path, metadata) in current {
        if let Some(survivor) = survivors.get_mut(&InodeId::new(metadata)) {
            survivor.current_paths.push(path);
        }
    }
    survivors
}

impl Restorer<'_> {
    fn run(mut self) -> io::Result<Vec<FileLoss>> {
        self.unlock_all_directories()?;

        let survivors = find_survivors(self.current, self.durable);
        let staging_directory = self.image.names.root_path.join(random_name(".power-off"));
        fs::create_dir(&staging_directory).map_err(with_path(&staging_directory))?;

        let staged_files = self.revert_survivors(&survivors, &staging_directory)?;
        self.remove_unsynced_entries(&survivors)?;
        self.create_missing_directories()?;
        for file in staged_files {
            file.move_to_durable_paths()?;
        }
        fs::remove_dir(staging_directory)?;

        // Subdirectories come first, because the mode of their parent may deny access to them.
        for (directory, permissions) in self.unlocked_directories.into_iter().rev() {
            fs::set_permissions(directory, permissions)?;
        }
        Ok(self.losses)
    }

    fn unlock_all_directories(&mut self) -> io::Result<()> {
        for (path, metadata) in self.current {
            if metadata.is_dir() {
                self.unlock_directory(path)?;
            }
        }
        self.unlock_directory(&self.image.names.root_path)
    }

    /// Gives the owner full access to a directory, until the end of the restore.
    fn unlock_directory(&mut self, directory: &Path) -> io::Result<()> {
        let original = fs::metadata(directory)?.permissions();
        if original.mode() & OWNER_ACCESS != OWNER_ACCESS {
            let unlocked = Permissions::from_mode(original.mode() | OWNER_ACCESS);
            fs::set_permissions(directory, unlocked)?;
            self.unlocked_directories
                .insert(directory.to_owned(), original);
        }
        Ok(())
    }

    /// Gives each survivor its durable content. Returns those that still need their durable names.
    fn revert_survivors<'s>(
        &mut self,
        survivors: &'s Survivors<'_>,
        staging_directory: &Path,
    ) -> io::Result<Vec<StagedFile<'s>>> {
        let mut staged_files = Vec::new();
        for survivor in survivors.values() {
            let staging_path = staging_directory.join(staged_files.len().to_string());
            let is_staged = self
                .revert_survivor(survivor, &staging_path)
                .map_err(with_path(survivor.durable_paths[0]))?;
            if is_staged {
                staged_files.push(StagedFile {
                    staging_path,
                    durable_paths: &survivor.durable_paths,
                });
            }
        }
        Ok(staged_files)
    }

    /// Reverts the content of a file. Returns whether the file is now at `staging_path`, and still
    /// needs its durable names.
    fn revert_survivor(
        &mut self,
        survivor: &Survivor<'_>,
        staging_path: &Path,
    ) -> io::Result<bool> {
        let inode = survivor.inode;
        let current_paths = &survivor.current_paths;
        // A file is empty if only its name was synced.
        let synced = self.image.contents.synced(inode.id);
        let content = synced.cloned().unwrap_or_default();

        let difference = if inode.kind.is_file() && !current_paths.is_empty() {
            let difference = ContentDifference::find(inode, &content)?;
            (!difference.is_empty()).then_some(difference)
        } else {
            None
        };
        self.report_survivor(survivor, &content, difference.as_ref())?;

        let has_link_outside = live_tree::link_count(inode)? > current_paths.len();
        let needs_new_inode =
            current_paths.is_empty() || (difference.is_some() && has_link_outside);
        if needs_new_inode {
            recreate(inode, &content, staging_path)?;
            for path in current_paths {
                fs::remove_file(path)?;
            }
            return Ok(true);
        }

        if let Some(difference) = difference {
            difference.undo(inode, &content)?;
        }
        if *current_paths == survivor.durable_paths {
            return Ok(false);
        }

        fs::rename(current_paths[0], staging_path)?;
        for path in &current_paths[1..] {
            fs::remove_file(path)?;
        }
        Ok(true)
    }

    /// Removes the files without a durable name, and the directories at paths where the image has
    /// no directory.
    fn remove_unsynced_entries(&mut self, survivors: &Survivors<'_>) -> io::Result<()> {
        // In reverse order, each directory comes after its content.
        for (path, metadata) in self.current.iter().rev() {
            let durable_inode = self.durable.get(path);
            let is_durable_directory =
                metadata.is_dir() && durable_inode.is_some_and(|inode| inode.kind.is_dir());
            let is_survivor = survivors.contains_key(&InodeId::new(metadata));
            if !is_durable_directory && !is_survivor {
                self.remove_entry(path, metadata).map_err(with_path(path))?;
            }
        }
        Ok(())
    }

    fn remove_entry(&mut self, path: &Path, metadata: &Metadata) -> io::Result<()> {
        let lost_bytes = if metadata.is_file() {
            metadata.len()
        } else {
            0
        };
        let has_range_sync = self.image.range_synced.contains(&BirthId::new(metadata));
        let loss = self.add_loss(path, NameChange::Removed, lost_bytes);
        loss.has_range_sync = has_range_sync;

        self.unlocked_directories.remove(path);
        if metadata.is_dir() {
            fs::remove_dir(path)
        } else {
            fs::remove_file(path)
        }
    }

    fn create_missing_directories(&mut self) -> io::Result<()> {
        for (path, inode) in self.durable {
            if inode.kind.is_dir() && !self.current.get(path).is_some_and(Metadata::is_dir) {
                inode.create_empty_copy(path).map_err(with_path(path))?;
                self.unlock_directory(path).map_err(with_path(path))?;
                self.add_loss(path, NameChange::Restored, 0);
            }
        }
        Ok(())
    }

    /// Reports what a surviving file loses. `content` is its durable content.
    fn report_survivor(
        &mut self,
        survivor: &Survivor<'_>,
        content: &FileContent,
        difference: Option<&ContentDifference>,
    ) -> io::Result<()> {
        let first_index = self.losses.len();
        let lost_bytes = difference.map(|difference| difference.lost_bytes);
        self.report_paths(survivor, lost_bytes);

        if let Some(first_loss) = self.losses.get_mut(first_index) {
            let inode = survivor.inode;
            // This also covers a file that was truncated and then deleted.
            first_loss.truncated = content.length().saturating_sub(inode.metadata()?.len());
            first_loss.has_range_sync = self.image.range_synced.contains(&inode.birth_id);
            first_loss.dropped_pages = self.image.contents.dropped_pages(inode.id);
        }
        Ok(())
    }

    /// Adds a loss for each path of a survivor at which something changes. `lost_bytes` is `None`
    /// if the content does not change.
    fn report_paths(&mut self, survivor: &Survivor<'_>, mut lost_bytes: Option<u64>) {
        let mut missing_paths = survivor
            .durable_paths
            .iter()
            .filter(|path| survivor.current_paths.binary_search(path).is_err());

        for path in &survivor.current_paths {
            let is_durable = survivor.durable_paths.binary_search(path).is_ok();
            if is_durable && lost_bytes.is_none() {
                continue;
            }

            // An unsynced path and a missing durable path together count as a rename.
            let change = if is_durable {
                NameChange::None
            } else {
                match missing_paths.next() {
                    Some(durable) => NameChange::Renamed(self.image.names.relative_path(durable)),
                    None => NameChange::Removed,
                }
            };
            // If a file has several names, report its lost bytes only under the first name.
            let bytes = lost_bytes.take().unwrap_or(0);
            self.add_loss(path, change, bytes);
        }

        for path in missing_paths {
            self.add_loss(path, NameChange::Restored, 0);
        }
    }

    /// Adds a loss to the report, and returns it, so that the caller can add details.
    fn add_loss(&mut self, path: &Path, change: NameChange, bytes: u64) -> &mut FileLoss {
        let index = self.losses.len();
        self.losses.push(FileLoss {
            path: self.image.names.relative_path(path),
            bytes,
            change,
            truncated: 0,
            has_range_sync: false,
            dropped_pages: Vec::new(),
        });
        &mut self.losses[index]
    }
}

impl StagedFile<'_> {
    fn move_to_durable_paths(self) -> io::Result<()> {
        for path in &self.durable_paths[1..] {
            fs::hard_link(&self.staging_path, path).map_err(with_path(path))?;
        }

        let first_path = self.durable_paths[0];
        fs::rename(self.staging_path, first_path).map_err(with_path(first_path))
    }
}

/// Creates a new inode at `path`, with the attributes of `inode` and with this content.
fn recreate(inode: &Inode, content: &FileContent, path: &Path) -> io::Result<()> {
    inode.create_empty_copy(path)?;

    if let Some(file) = Inode::at(path)?
        && file.kind.is_file()
    {
        // The new file is empty, so undoing its difference from `content` fills it.
        let difference = ContentDifference::find(&file, content)?;
        difference.undo(&file, content)?;
    }
    Ok(())
}

/// How a real file differs from its durable content.
struct ContentDifference {
    /// The pages that must be written back.
    pages: Vec<u64>,
    /// The number of bytes that were appended or changed.
    lost_bytes: u64,
    /// Whether the real file is shorter than its durable content.
    is_truncated: bool,
}

impl ContentDifference {
    fn find(file: &Inode, durable: &FileContent) -> io::Result<Self> {
        let current = mirror::read_over(durable, file)?;
        let current_length = file.metadata()?.len();

        let pages = durable.pages_changed_since(&current);
        let changed_bytes: usize = pages
            .iter()
            .map(|&page| count_different_bytes(durable.page(page), current.page(page)))
            .sum();
        let appended_bytes = current_length.saturating_sub(durable.length());

        Ok(Self {
            pages,
            lost_bytes: changed_bytes as u64 + appended_bytes,
            is_truncated: current_length < durable.length(),
        })
    }

    fn is_empty(&self) -> bool {
        self.lost_bytes == 0 && !self.is_truncated
    }

    /// Gives the real file its durable content and modification time.
    fn undo(&self, inode: &Inode, durable: &FileContent) -> io::Result<()> {
        let file = inode.open_to_write()?;
        file.set_len(durable.length())?;
        for &page in &self.pages {
            file.write_all_at(durable.page(page), page * PAGE_SIZE)?;
        }

        if let Some(modified) = durable.modified {
            file.set_modified(modified)?;
        }
        Ok(())
    }
}

/// Compares two slices as far as the shorter one reaches.
fn count_different_bytes(old: &[u8], new: &[u8]) -> usize {
    old.iter().zip(new).filter(|(old, new)| old != new).count()
}
