//! Restores the peer's directory from its image. No process of the peer runs during the restore.
//!
//! Nothing outside the directory is modified: symbolic links are never followed, and a file that
//! has a hard link outside the directory is replaced instead of being rewritten in place.

use std::collections::BTreeMap;
use std::fs::{self, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

use peer_base::util::name::random_name;
use peer_report::facts::disk::loss::{FileLoss, NameChange, PowerLoss};

use super::image::Image;
use super::live::{self, about};
use super::mirror;
use crate::crash::{Content, PAGE};
use crate::os::{Birth, Inode, InodeId, is_mount_point};

/// A file that survives the power loss. It can be of any type except a directory.
struct Survivor<'a> {
    inode: &'a Inode,
    durable: Vec<&'a Path>,
    current: Vec<&'a Path>,
}

struct Restoration<'a> {
    image: &'a Image,
    losses: Vec<FileLoss>,
    /// The directories that were temporarily made writable, with their original permissions.
    unlocked: BTreeMap<PathBuf, Permissions>,
}

pub(super) fn restore(image: &Image) -> io::Result<PowerLoss> {
    let root = &image.names.path;
    let (current, durable) = (live::walk(root)?, image.names.tree());
    if let Some(path) = current.keys().find(|path| is_mount_point(path)) {
        return Err(about(path)(io::Error::other("it is a mount point")));
    }
    let mut restoration = Restoration {
        image,
        losses: Vec::new(),
        unlocked: BTreeMap::new(),
    };
    for directory in current
        .iter()
        .filter(|(_, metadata)| metadata.is_dir())
        .map(|(path, _)| path)
        .chain([root])
    {
        restoration.unlock(directory)?;
    }
    restoration.run(&current, &durable)?;
    for (directory, permissions) in restoration.unlocked.into_iter().rev() {
        fs::set_permissions(directory, permissions)?;
    }
    let had_files = current.values().any(Metadata::is_file)
        || durable.values().any(|inode| inode.kind.is_file());
    Ok(PowerLoss::new(restoration.losses, had_files))
}

fn survivors<'a>(
    current: &'a BTreeMap<PathBuf, Metadata>,
    durable: &'a BTreeMap<PathBuf, Inode>,
) -> BTreeMap<InodeId, Survivor<'a>> {
    let mut survivors = BTreeMap::new();
    for (path, inode) in durable.iter().filter(|(_, inode)| !inode.kind.is_dir()) {
        let new = Survivor {
            inode,
            durable: Vec::new(),
            current: Vec::new(),
        };
        survivors.entry(inode.id).or_insert(new).durable.push(path);
    }
    for (path, metadata) in current {
        survivors
            .entry(InodeId::of(metadata))
            .and_modify(|survivor| survivor.current.push(path));
    }
    survivors
}

impl Restoration<'_> {
    fn run(
        &mut self,
        current: &BTreeMap<PathBuf, Metadata>,
        durable: &BTreeMap<PathBuf, Inode>,
    ) -> io::Result<()> {
        let survivors = survivors(current, durable);
        // Files wait in a staging directory until they can get their durable paths. Such a path may
        // still be occupied, or its parent directory may be missing.
        let stage = self.image.names.path.join(random_name(".power-off"));
        fs::create_dir(&stage).map_err(about(&stage))?;
        let mut staged = Vec::new();
        for survivor in survivors.values() {
            let place = stage.join(staged.len().to_string());
            if self
                .revert(survivor, &place)
                .map_err(about(survivor.durable[0]))?
            {
                staged.push((place, survivor));
            }
        }
        for (path, metadata) in current.iter().rev() {
            let stays =
                metadata.is_dir() && durable.get(path).is_some_and(|inode| inode.kind.is_dir());
            if !stays && !survivors.contains_key(&InodeId::of(metadata)) {
                self.remove(path, metadata).map_err(about(path))?;
            }
        }
        for (path, inode) in durable {
            if inode.kind.is_dir() && !current.get(path).is_some_and(Metadata::is_dir) {
                inode
                    .replicate(path)
                    .and_then(|()| self.unlock(path))
                    .map_err(about(path))?;
                self.report(path, NameChange::Restored, 0);
            }
        }
        for (place, Survivor { durable, .. }) in staged {
            durable[1..]
                .iter()
                .try_for_each(|path| fs::hard_link(&place, path).map_err(about(path)))?;
            fs::rename(place, durable[0]).map_err(about(durable[0]))?;
        }
        fs::remove_dir(stage)
    }

    /// Reverts the content of a file. Returns whether the file was moved to the staging path
    /// `place` and still needs its durable names.
    fn revert(&mut self, survivor: &Survivor<'_>, place: &Path) -> io::Result<bool> {
        let Survivor {
            inode,
            durable,
            current,
        } = survivor;
        let content = self
            .image
            .contents
            .synced(inode.id)
            .cloned()
            .unwrap_or_default();
        let difference = (inode.kind.is_file() && !current.is_empty())
            .then(|| Difference::of(inode, &content))
            .transpose()?;
        let difference = difference.filter(|difference| !difference.is_empty());
        let reported = self.losses.len();
        self.report_survivor(survivor, difference.as_ref());
        if let Some(first) = self.losses.get_mut(reported) {
            // This also covers a file that was truncated and then deleted.
            first.truncated = content.length().saturating_sub(inode.metadata()?.len());
            first.has_range_sync = self.image.range_synced.contains(&inode.birth);
            first.dropped_pages = self.image.contents.dropped_pages(inode.id);
        }
        let is_linked_outside = live::link_count(inode)? > current.len();
        if current.is_empty() || (difference.is_some() && is_linked_outside) {
            recreate(inode, &content, place)?;
            return current.iter().try_for_each(fs::remove_file).map(|()| true);
        }
        if let Some(difference) = difference {
            difference.undo(inode, &content)?;
        }
        if current != durable {
            fs::rename(current[0], place)?;
            current[1..].iter().try_for_each(fs::remove_file)?;
        }
        Ok(current != durable)
    }

    fn remove(&mut self, path: &Path, metadata: &Metadata) -> io::Result<()> {
        let loss = self.loss(
            path,
            NameChange::Removed,
            if metadata.is_file() {
                metadata.len()
            } else {
                0
            },
        );
        self.losses.push(FileLoss {
            has_range_sync: self.image.range_synced.contains(&Birth::of(metadata)),
            ..loss
        });
        self.unlocked.remove(path);
        if metadata.is_dir() {
            fs::remove_dir(path)
        } else {
            fs::remove_file(path)
        }
    }

    fn unlock(&mut self, directory: &Path) -> io::Result<()> {
        let permissions = fs::metadata(directory)?.permissions();
        if permissions.mode() & 0o700 != 0o700 {
            fs::set_permissions(
                directory,
                Permissions::from_mode(permissions.mode() | 0o700),
            )?;
            self.unlocked.insert(directory.to_owned(), permissions);
        }
        Ok(())
    }

    fn report_survivor(
        &mut self,
        Survivor {
            durable, current, ..
        }: &Survivor<'_>,
        difference: Option<&Difference>,
    ) {
        // If a file has several names, report its lost bytes only under the first name.
        let mut bytes = difference.map(|difference| difference.written);
        let mut former = durable
            .iter()
            .filter(|path| current.binary_search(path).is_err());
        for path in current {
            let change = match durable.binary_search(path).is_ok() {
                true if bytes.is_none() => continue,
                true => NameChange::None,
                false => former.next().map_or(NameChange::Removed, |to| {
                    NameChange::Renamed(self.image.names.relative(to))
                }),
            };
            self.report(path, change, bytes.take().unwrap_or_default());
        }
        former.for_each(|path| self.report(path, NameChange::Restored, 0));
    }

    fn report(&mut self, path: &Path, change: NameChange, bytes: u64) {
        self.losses.push(self.loss(path, change, bytes));
    }

    fn loss(&self, path: &Path, change: NameChange, bytes: u64) -> FileLoss {
        let path = self.image.names.relative(path);
        FileLoss {
            path,
            bytes,
            change,
            truncated: 0,
            has_range_sync: false,
            dropped_pages: Vec::new(),
        }
    }
}

fn recreate(inode: &Inode, content: &Content, path: &Path) -> io::Result<()> {
    inode.replicate(path)?;
    match Inode::at(path)? {
        Some(file) if file.kind.is_file() => Difference::of(&file, content)?.undo(&file, content),
        _ => Ok(()),
    }
}

/// How a file differs from its durable content.
struct Difference {
    /// The pages that must be written back.
    pages: Vec<u64>,
    /// The number of bytes that were appended or changed.
    written: u64,
    is_truncated: bool,
}

impl Difference {
    fn of(file: &Inode, durable: &Content) -> io::Result<Self> {
        let (current, length) = (mirror::read_over(durable, file)?, file.metadata()?.len());
        let pages = durable.changed_since(&current);
        let changed = |&page: &u64| {
            durable
                .bytes(page)
                .iter()
                .zip(current.bytes(page))
                .filter(|(old, new)| old != new)
                .count()
        };
        let written = pages.iter().map(changed).sum::<usize>() as u64
            + length.saturating_sub(durable.length());
        Ok(Self {
            pages,
            written,
            is_truncated: length < durable.length(),
        })
    }

    fn is_empty(&self) -> bool {
        self.written == 0 && !self.is_truncated
    }

    fn undo(&self, file: &Inode, durable: &Content) -> io::Result<()> {
        let file = file.open_to_write()?;
        file.set_len(durable.length())?;
        self.pages
            .iter()
            .try_for_each(|&page| file.write_all_at(durable.bytes(page), page * PAGE))?;
        durable
            .modified
            .map_or(Ok(()), |modified| file.set_modified(modified))
    }
}
