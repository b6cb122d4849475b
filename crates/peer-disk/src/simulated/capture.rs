//! Takes a snapshot of a disk, and tears the image by such a snapshot.
//!
//! The peer may keep writing during a snapshot, but none of its syncs can complete. So a real disk
//! could hold any version of a page that the snapshot reads.

use std::collections::{BTreeMap, HashMap};
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use super::image::Image;
use super::live;
use super::mirror::CAPACITY;
use super::names::Names;
use crate::crash::{
    Account, Attributes, Kind, Loss, Recipe, Reshaping, Snapshot, Version, Versions,
};
use crate::os::{Inode, InodeId};

/// How often names or contents are read in the search for two equal readings.
const ATTEMPTS: usize = 20;

type Tree = BTreeMap<PathBuf, Inode>;

pub(super) struct Capture {
    pub(super) snapshot: Snapshot,
    /// The inode of each file in the snapshot.
    pub(super) inodes: Vec<Inode>,
    /// False if a running peer never paused its synchronous writes. No real disk may then have had
    /// this content.
    pub(super) is_consistent: bool,
}

struct Found {
    inode: Inode,
    /// The synced and the written version.
    versions: [Version; 2],
    reshaping: Option<Reshaping>,
}

/// Makes a seeded part of the unsynced changes durable. No process of the peer may be running.
pub(super) fn tear(image: &mut Image, seed: u64) -> io::Result<Account> {
    let Capture {
        snapshot, inodes, ..
    } = capture(image)?;
    let losses = Recipe::Seeded(seed).losses(&snapshot);
    if !losses.contains(&Loss::Names) {
        image.commit(Image::sync_all_names)?;
    }
    for (file, inode) in inodes
        .iter()
        .enumerate()
        .filter(|(_, inode)| inode.kind.is_file())
    {
        image
            .contents
            .set(inode, Some(snapshot.content(file, &losses).into()));
    }
    Ok(Account::new(&snapshot, &losses))
}

pub(super) fn capture(image: &mut Image) -> io::Result<Capture> {
    let durable = image.names.tree_before(image.journal.names());
    // If the names never stand still, the snapshot lacks the unsynced ones. A half-seen rename
    // could lose a synced file.
    let current = stable_tree(&mut image.names, &durable)?.unwrap_or_else(|| durable.clone());
    let (mut positions, mut files) = (HashMap::new(), Vec::new());
    for (version, tree) in [durable, current].into_iter().enumerate() {
        for (path, inode) in tree {
            let position = *positions.entry(inode.id).or_insert(files.len());
            if position == files.len() {
                files.push(Found {
                    inode,
                    versions: Default::default(),
                    reshaping: None,
                });
            }
            files[position].versions[version]
                .paths
                .push(image.names.relative(&path));
        }
    }
    image
        .contents
        .prune(|inode| positions.contains_key(&inode.id));
    let is_consistent = read_contents(image, &mut files)?;
    let files = files.into_iter().map(
        |Found {
             inode,
             versions: [synced, written],
             reshaping,
         }| {
            let depth = written
                .paths
                .first()
                .or(synced.paths.first())
                .map_or(1, |path| path.components().count());
            let attributes = attributes(&inode, &image.names.path, depth)?;
            let mut versions = Versions::new(attributes, synced, written, reshaping);
            versions.has_range_sync = image.range_synced.contains(&inode.birth);
            versions.dropped_pages = image.contents.dropped_pages(inode.id);
            Ok((versions, inode))
        },
    );
    let (files, inodes) = files.collect::<io::Result<_>>()?;
    Ok(Capture {
        snapshot: Snapshot::new(files),
        inodes,
        is_consistent,
    })
}

/// Returns whether the result is consistent.
fn read_contents(image: &mut Image, files: &mut [Found]) -> io::Result<bool> {
    let (mut replaced, written_through) =
        (image.journal.durable_contents(), image.written_through());
    let (may_have_moved, mut room) = (image.outside.may_have_moved_write_through(), CAPACITY);
    let mut synchronous = Vec::new();
    for file in files.iter_mut().filter(|file| file.inode.kind.is_file()) {
        let Found {
            inode,
            versions: [synced, written],
            reshaping,
        } = file;
        let durable = replaced
            .remove(&inode.id)
            .unwrap_or_else(|| image.contents.last_sync(inode.id).cloned());
        let reshaped = durable
            .as_ref()
            .and_then(|it| image.contents.reshaping(inode.id, it));
        written.content = image.contents.written(inode, room)?;
        room = room.saturating_sub(written.content.size());
        if written_through.contains(&inode.birth) || (may_have_moved && durable.is_none()) {
            synchronous.push(file);
        } else if synced.paths.is_empty()
            && !image.names.contains(inode.id)
            && image.is_import(inode)?
        {
            synced.content = written.content.clone();
        } else {
            (synced.content, *reshaping) = (durable.unwrap_or_default().content, reshaped);
        }
    }
    // Synchronous writes reach the disk in their order, so their files must not change while the
    // snapshot is read.
    for _ in 0..ATTEMPTS {
        let mut is_stable = true;
        for Found {
            inode,
            versions: [synced, written],
            ..
        } in &mut synchronous
        {
            let again = image.contents.written(inode, CAPACITY)?;
            is_stable &= again.length() == written.content.length()
                && again.changed_since(&written.content).is_empty();
            (synced.content, written.content) = (again.clone(), again);
        }
        if is_stable {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Lists the directory until two successive listings agree, and show no half of a rename.
fn stable_tree(names: &mut Names, durable: &Tree) -> io::Result<Option<Tree>> {
    let mut tree = None::<Tree>;
    for _ in 0..ATTEMPTS {
        let listing = live::walk(&names.path)?;
        let ids = listing
            .iter()
            .map(|(path, metadata)| (path, InodeId::of(metadata)));
        if tree
            .as_ref()
            .is_some_and(|tree| tree.iter().map(|(path, inode)| (path, inode.id)).eq(ids))
            && is_whole(&listing, names, durable)?
        {
            return Ok(tree);
        }
        let opened =
            listing.into_iter().map(
                |(path, metadata)| match names.inode(InodeId::of(&metadata)) {
                    Some(known) => Ok(Some((path, known))),
                    None => Ok(Inode::at(&path)?.map(|inode| (path, inode))),
                },
            );
        tree = opened.collect::<io::Result<_>>()?;
    }
    Ok(None)
}

/// Whether a listing has each file that it should have, and none too often. A file that moves
/// between two directories can be missing from any number of listings, or appear in both
/// directories.
fn is_whole(
    listing: &BTreeMap<PathBuf, Metadata>,
    names: &mut Names,
    durable: &Tree,
) -> io::Result<bool> {
    let mut counts = HashMap::<_, u64>::new();
    for metadata in listing.values() {
        let count = counts.entry(InodeId::of(metadata)).or_default();
        *count += 1;
        if *count
            > if metadata.is_dir() {
                1
            } else {
                metadata.nlink()
            }
        {
            return Ok(false);
        }
    }
    for missing in durable
        .values()
        .filter(|inode| !counts.contains_key(&inode.id))
    {
        if names.has_link_inside(missing)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the target that a symbolic link needs in a copy of the directory `root`: relative if it
/// is inside `root`, and absolute if it is outside. `depth` is the number of components in the
/// link's path below `root`.
fn portable_target(target: PathBuf, root: &Path, depth: usize) -> PathBuf {
    let mut rest = target
        .components()
        .filter(|part| *part != Component::CurDir)
        .peekable();
    let ups = std::iter::from_fn(|| rest.next_if_eq(&Component::ParentDir)).count();
    let outside = ups
        .checked_sub(depth)
        .and_then(|above| root.ancestors().nth(above + 1));
    let target = outside
        .map(|start| start.join(PathBuf::from_iter(rest)))
        .unwrap_or(target);
    let up = Path::new(".").join("../".repeat(depth - 1));
    target
        .strip_prefix(root)
        .map_or_else(|_| target.clone(), |rest| up.join(rest))
}

/// `depth` is the number of components in the inode's path below `root`.
fn attributes(inode: &Inode, root: &Path, depth: usize) -> io::Result<Attributes> {
    let kind = match inode.kind {
        kind if kind.is_file() => Kind::File,
        kind if kind.is_dir() => Kind::Directory,
        kind if kind.is_symlink() => {
            Kind::Symlink(portable_target(inode.target()?, root, depth).into())
        }
        _ => Kind::Special,
    };
    let (metadata, extended) = (inode.metadata()?, inode.extended_attributes()?);
    Ok(Attributes {
        kind,
        mode: metadata.mode(),
        user: metadata.uid(),
        group: metadata.gid(),
        extended,
    })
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
