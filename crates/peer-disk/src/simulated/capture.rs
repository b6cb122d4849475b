//! Takes a snapshot of a disk, and tears the image by such a snapshot.
//!
//! A snapshot has two versions of each file. The synced version comes from the image, without the
//! syncs that are still unfinished. The written version comes from the real directory. The two are
//! paired by inode, so that a renamed file is one file with two paths:
//!
//! ```text
//! inode    image             real directory       the snapshot has
//! 1        data = "old"      (deleted)            a file that exists only if the names are lost
//! 2        new = "a"         data = "ab"          a file with an unsynced name and append
//! 3        (unknown)         log = "x"            a file that exists only if the names are kept
//! ```
//!
//! The peer may keep writing during a snapshot, but none of its syncs can complete. So a real disk
//! could hold any version of a page that the snapshot reads. Names and synchronous writes reach a
//! real disk in their order, however, so they are read repeatedly until two readings agree.

use std::collections::HashMap;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use super::image::Image;
use super::live_tree::{self, Listing};
use super::mirror::DISK_CAPACITY;
use super::names::{DurableNames, InodeTree};
use crate::crash::{
    CrashDescription, FileAttributes, FileKind, FileVersion, FileVersions, Loss, Recipe, Reshaping,
    Snapshot,
};
use crate::os::{Inode, InodeId};

/// How often names or contents are read in the search for two equal readings.
const MAX_READINGS: usize = 20;

pub(super) struct Capture {
    pub(super) snapshot: Snapshot,
    /// The inode of each file in the snapshot.
    pub(super) inodes: Vec<Inode>,
    /// False if a running peer never paused its synchronous writes. No real disk may then have had
    /// this content.
    pub(super) is_consistent: bool,
}

/// A file of a snapshot that is being taken.
struct CapturedFile {
    inode: Inode,
    synced: FileVersion,
    written: FileVersion,
    reshaping: Option<Reshaping>,
}

/// The files of a snapshot that is being taken, in the order of their first appearance.
#[derive(Default)]
struct CapturedFiles {
    files: Vec<CapturedFile>,
    indices: HashMap<InodeId, usize>,
}

impl CapturedFiles {
    fn get_or_insert(&mut self, inode: Inode) -> &mut CapturedFile {
        let index = *self.indices.entry(inode.id).or_insert(self.files.len());
        if index == self.files.len() {
            self.files.push(CapturedFile {
                inode,
                synced: FileVersion::default(),
                written: FileVersion::default(),
                reshaping: None,
            });
        }
        &mut self.files[index]
    }
}

/// Makes a seeded part of the unsynced changes durable, so that the next restore of the directory
/// keeps that part. No process of the peer may be running.
pub(super) fn tear(image: &mut Image, seed: u64) -> io::Result<CrashDescription> {
    let Capture {
        snapshot, inodes, ..
    } = capture(image)?;
    let losses = Recipe::Seeded(seed).losses(&snapshot);

    if !losses.contains(&Loss::Names) {
        image.commit(Image::sync_all_names)?;
    }
    for (file, inode) in inodes.iter().enumerate() {
        if inode.kind.is_file() {
            let content = snapshot.content_after(file, &losses);
            image.contents.set(inode, Some(content.into()));
        }
    }

    Ok(CrashDescription::new(&snapshot, &losses))
}

/// Takes a snapshot of the image and the real directory.
pub(super) fn capture(image: &mut Image) -> io::Result<Capture> {
    let CapturedFiles { mut files, indices } = read_names(image)?;
    image
        .contents
        .prune_never_synced(|inode| indices.contains_key(&inode.id));
    let is_consistent = read_contents(image, &mut files)?;

    let mut all_versions = Vec::new();
    let mut inodes = Vec::new();
    for file in files {
        let attributes = read_attributes(&file, &image.names.root_path)?;
        let mut versions = FileVersions::new(attributes, file.synced, file.written, file.reshaping);
        versions.has_range_sync = image.range_synced.contains(&file.inode.birth_id);
        versions.dropped_pages = image.contents.dropped_pages(file.inode.id);

        all_versions.push(versions);
        inodes.push(file.inode);
    }

    Ok(Capture {
        snapshot: Snapshot::new(all_versions),
        inodes,
        is_consistent,
    })
}

/// Returns each inode that has a durable or a current name, with its paths but without content.
fn read_names(image: &mut Image) -> io::Result<CapturedFiles> {
    let durable = image.names.tree_before(image.journal.name_edits());
    // If the names never stand still, the snapshot lacks the unsynced ones. A half-seen rename
    // could lose a synced file.
    let current = read_stable_tree(&mut image.names, &durable)?.unwrap_or_else(|| durable.clone());

    let mut captured = CapturedFiles::default();
    for (path, inode) in durable {
        let file = captured.get_or_insert(inode);
        file.synced.paths.push(image.names.relative_path(&path));
    }
    for (path, inode) in current {
        let file = captured.get_or_insert(inode);
        file.written.paths.push(image.names.relative_path(&path));
    }
    Ok(captured)
}

/// Fills in both contents of each regular file. Returns whether the result is consistent.
fn read_contents(image: &mut Image, files: &mut [CapturedFile]) -> io::Result<bool> {
    let mut before_unfinished_syncs = image.journal.durable_contents();
    let known_write_through = image.write_through_files();
    let may_have_moved_write_through = image.outside.may_have_moved_write_through();

    let mut remaining_bytes = DISK_CAPACITY;
    let mut write_through_files = Vec::new();
    for file in files.iter_mut().filter(|file| file.inode.kind.is_file()) {
        let id = file.inode.id;
        let durable = match before_unfinished_syncs.remove(&id) {
            Some(durable) => durable,
            None => image.contents.last_sync(id).cloned(),
        };
        let reshaping = durable
            .as_ref()
            .and_then(|durable| image.contents.reshaping_since(id, durable));

        file.written.content = image.contents.read_written(&file.inode, remaining_bytes)?;
        remaining_bytes = remaining_bytes.saturating_sub(file.written.content.memory_size());

        let may_be_write_through = known_write_through.contains(&file.inode.birth_id)
            || (may_have_moved_write_through && durable.is_none());
        let is_new_to_image = file.synced.paths.is_empty() && !image.names.contains(id);
        if may_be_write_through {
            write_through_files.push(file);
        } else if is_new_to_image && image.is_import(&file.inode)? {
            // The content of an import was durable before the file came into the directory.
            file.synced.content = file.written.content.clone();
        } else {
            file.synced.content = durable.unwrap_or_default().content;
            file.reshaping = reshaping;
        }
    }

    read_until_stable(image, &mut write_through_files)
}

/// Reads the write-through files again until none of them has changed, and makes their written
/// content the synced one. Returns whether they have stopped changing.
///
/// Synchronous writes reach the disk in their order, so a snapshot must not have a later one
/// without an earlier one.
fn read_until_stable(image: &mut Image, files: &mut [&mut CapturedFile]) -> io::Result<bool> {
    for _ in 0..MAX_READINGS {
        let mut is_stable = true;
        for file in files.iter_mut() {
            let previous = &file.written.content;
            let content = image.contents.read_written(&file.inode, DISK_CAPACITY)?;
            if content.length() != previous.length()
                || !content.pages_changed_since(previous).is_empty()
            {
                is_stable = false;
            }

            file.synced.content = content.clone();
            file.written.content = content;
        }

        if is_stable {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Lists the real directory until two successive listings agree, and show no half of a rename.
/// Returns `None` if that does not happen.
fn read_stable_tree(
    names: &mut DurableNames,
    durable: &InodeTree,
) -> io::Result<Option<InodeTree>> {
    let mut previous_tree = None;
    for _ in 0..MAX_READINGS {
        let listing = live_tree::walk(&names.root_path)?;
        if let Some(tree) = &previous_tree
            && has_same_entries(tree, &listing)
            && is_complete(&listing, names, durable)?
        {
            return Ok(previous_tree);
        }
        previous_tree = open_listing(listing, names)?;
    }
    Ok(None)
}

fn has_same_entries(tree: &InodeTree, listing: &Listing) -> bool {
    let tree_entries = tree.iter().map(|(path, inode)| (path, inode.id));
    let listed_entries = listing
        .iter()
        .map(|(path, metadata)| (path, InodeId::new(metadata)));
    tree_entries.eq(listed_entries)
}

/// Opens the inode of each entry. Returns `None` if an entry has vanished since the listing.
fn open_listing(listing: Listing, names: &DurableNames) -> io::Result<Option<InodeTree>> {
    let mut entries = Vec::new();
    for (path, metadata) in listing {
        let inode = match names.shared_handle(InodeId::new(&metadata)) {
            Some(known) => Some(known),
            None => Inode::at(&path)?,
        };
        let Some(inode) = inode else {
            return Ok(None);
        };
        entries.push((path, inode));
    }

    // Building a map from sorted entries is faster than inserting each of them.
    Ok(Some(InodeTree::from_iter(entries)))
}

/// Whether a listing has each file that it should have, and none too often. A file that moves
/// between two directories can be missing from any number of listings, or appear in both
/// directories.
fn is_complete(
    listing: &Listing,
    names: &mut DurableNames,
    durable: &InodeTree,
) -> io::Result<bool> {
    let mut name_counts: HashMap<InodeId, u64> = HashMap::new();
    for metadata in listing.values() {
        let count = name_counts.entry(InodeId::new(metadata)).or_default();
        *count += 1;
        if *count > max_name_count(metadata) {
            return Ok(false);
        }
    }

    for inode in durable.values() {
        let is_listed = name_counts.contains_key(&inode.id);
        if !is_listed && names.has_link_inside(inode)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns how often a correct listing can have an inode.
fn max_name_count(metadata: &Metadata) -> u64 {
    if metadata.is_dir() {
        1
    } else {
        metadata.nlink()
    }
}

/// Reads a file's kind, mode, owner and extended attributes. `root` is the path of the peer's
/// directory.
fn read_attributes(file: &CapturedFile, root: &Path) -> io::Result<FileAttributes> {
    let inode = &file.inode;
    let kind = if inode.kind.is_file() {
        FileKind::File
    } else if inode.kind.is_dir() {
        FileKind::Directory
    } else if inode.kind.is_symlink() {
        let path = file.written.paths.first().or(file.synced.paths.first());
        let depth = path.map_or(1, |path| path.components().count());
        let target = portable_target(inode.symlink_target()?, root, depth);
        FileKind::Symlink(target.into())
    } else {
        FileKind::Special
    };

    let metadata = inode.metadata()?;
    Ok(FileAttributes {
        kind,
        mode: metadata.mode(),
        user: metadata.uid(),
        group: metadata.gid(),
        extended: inode.extended_attributes()?,
    })
}

/// Returns the target that a symbolic link needs in a copy of the directory `root`: relative if it
/// is inside `root`, and absolute if it is outside. `depth` is the number of components in the
/// link's path below `root`.
fn portable_target(target: PathBuf, root: &Path, depth: usize) -> PathBuf {
    let target = resolve_if_leaving_root(&target, root, depth).unwrap_or(target);

    match target.strip_prefix(root) {
        Ok(below_root) => {
            let up_to_root = Path::new(".").join("../".repeat(depth - 1));
            up_to_root.join(below_root)
        }
        Err(_) => target,
    }
}

/// Makes the relative target of a symbolic link absolute, if it begins with enough `..` components
/// to leave `root`.
fn resolve_if_leaving_root(target: &Path, root: &Path, depth: usize) -> Option<PathBuf> {
    let components = target
        .components()
        .filter(|component| *component != Component::CurDir);
    let steps_up = components
        .clone()
        .take_while(|component| *component == Component::ParentDir)
        .count();

    // From the directory of the link, `depth - 1` steps lead to the root, and `depth` steps to the
    // root's parent.
    let steps_above_parent = steps_up.checked_sub(depth)?;
    let start = root.ancestors().nth(steps_above_parent + 1)?;
    let rest: PathBuf = components.skip(steps_up).collect();
    Some(start.join(rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_symbolic_link_leads_to_the_same_file_from_a_copy_of_the_directory() {
        for (target, depth, portable) in [
            ("b", 1, "b"),
            ("../b", 2, "../b"),
            ("/test/node/d/b", 2, "./../d/b"),
            ("/test/shared", 1, "/test/shared"),
            ("../shared", 1, "/test/shared"),
            ("./../../../etc/hosts", 2, "/etc/hosts"),
            ("../node/b", 1, "./b"),
        ] {
            assert_eq!(
                portable_target(target.into(), Path::new("/test/node"), depth),
                Path::new(portable),
                "{target}"
            );
        }
    }
}
