//! A disk at one moment, and the rules for what a power loss can leave of it.

use std::ops::Range;
use std::path::{Path, PathBuf};

use super::content::{Content, PAGE};
use super::state::{Attributes, DiskState, Entry};

/// The names and the content of a file. A directory or a symbolic link has an empty content.
#[derive(Clone, Default)]
pub struct Version {
    /// Sorted, and relative to the peer's directory. A file that does not exist in this version has
    /// no path.
    pub paths: Vec<PathBuf>,
    pub content: Content,
}

/// A change after which the pages of a file no longer correspond to its synced pages. No real disk
/// has a mixture of both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reshaping {
    /// A truncation to length 0.
    Emptying,
    /// A move of data to other offsets, as by `FALLOC_FL_COLLAPSE_RANGE`.
    Shift,
}

/// One file as the node has synced it, and as the node has written it.
pub struct Versions {
    attributes: Attributes,
    /// How the node has reshaped the file since its sync, and the synced content. `synced` then has
    /// the least that a power loss leaves if it keeps the reshaping.
    pub(super) reshaped: Option<(Reshaping, Content)>,
    pub(crate) synced: Version,
    pub(crate) written: Version,
    pub(super) unsynced_pages: Vec<u64>,
    /// Whether the node has called `sync_file_range` on the file since its last sync.
    pub(crate) has_range_sync: bool,
    /// The pages that a failed sync has dropped. Both versions lack them.
    pub(crate) dropped_pages: Vec<u64>,
}

/// The files of a disk, in an order that depends only on their paths.
pub struct Snapshot {
    pub(crate) files: Vec<Versions>,
    /// The indices of the files whose content has an unsynced change.
    changed: Vec<usize>,
    pub(super) has_unsynced_names: bool,
}

/// One unsynced change that a power loss undoes. Lists of losses are sorted. `file` is an index
/// into a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Loss {
    /// All unsynced creations, renames and removals. File systems save these in order, and a
    /// snapshot does not know that order. So keeping only some of them could give a state that no
    /// real disk has.
    Names,
    /// A [`Reshaping`], and all other unsynced changes of the file.
    Reshaping { file: usize },
    /// The file has this length instead of its written length.
    Length { file: usize, length: u64 },
    /// The page has its synced bytes, or zeros if it was never synced.
    Page { file: usize, page: u64 },
}

impl Versions {
    pub fn new(
        attributes: Attributes,
        mut synced: Version,
        written: Version,
        reshaping: Option<Reshaping>,
    ) -> Self {
        let reshaped = reshaping
            .filter(|_| synced.content.length() > 0)
            .map(|reshaping| {
                let after = match reshaping {
                    Reshaping::Emptying => Content::default(),
                    // It is not known which writes came before the shift, which has saved them.
                    Reshaping::Shift => written.content.clone(),
                };
                (reshaping, std::mem::replace(&mut synced.content, after))
            });
        let unsynced_pages = written.content.changed_since(&synced.content);
        Self {
            attributes,
            reshaped,
            synced,
            written,
            unsynced_pages,
            has_range_sync: false,
            dropped_pages: Vec::new(),
        }
    }

    pub(crate) fn paths(&self, losses: &[Loss]) -> &[PathBuf] {
        if losses.first() == Some(&Loss::Names) {
            &self.synced.paths
        } else {
            &self.written.paths
        }
    }

    pub(super) fn has_unsynced_content(&self) -> bool {
        self.reshaped.is_some() || self.has_unsynced_length() || !self.unsynced_pages.is_empty()
    }

    pub(super) fn has_unsynced_length(&self) -> bool {
        self.synced.content.length() != self.written.content.length()
    }

    /// Returns the pages at whose start a partly saved append can end. Growth that contains a page
    /// of zeros, or that ends at a page boundary, may be one `ftruncate` or `fallocate`, which
    /// leaves no length in between.
    pub(super) fn append_boundaries(&self) -> Range<u64> {
        let pages =
            self.synced.content.length() / PAGE + 1..self.written.content.length().div_ceil(PAGE);
        let written = self.unsynced_pages.len()
            - self
                .unsynced_pages
                .partition_point(|page| *page < pages.start);
        if pages.start + written as u64 == pages.end
            && !self.written.content.length().is_multiple_of(PAGE)
        {
            pages
        } else {
            0..0
        }
    }
}

impl Snapshot {
    pub fn new(files: Vec<Versions>) -> Self {
        let changed = (0..files.len())
            .filter(|file| files[*file].has_unsynced_content())
            .collect();
        Self {
            changed,
            has_unsynced_names: files.iter().any(|it| it.synced.paths != it.written.paths),
            files,
        }
    }

    /// Returns the files whose content has an unsynced change, with their indices.
    pub(super) fn changed(&self) -> impl Iterator<Item = (usize, &Versions)> {
        self.changed.iter().map(|&file| (file, &self.files[file]))
    }

    /// Returns a loss for each unsynced change.
    pub fn unsynced(&self) -> impl Iterator<Item = Loss> {
        let reshaped = self
            .changed()
            .filter(|(_, it)| it.reshaped.is_some())
            .map(|(file, _)| Loss::Reshaping { file });
        let resized = self.changed().filter(|(_, it)| it.has_unsynced_length());
        let lengths = resized.map(|(file, it)| Loss::Length {
            file,
            length: it.synced.content.length(),
        });
        let pages = self.changed().flat_map(|(file, it)| {
            it.unsynced_pages
                .iter()
                .map(move |&page| Loss::Page { file, page })
        });
        self.has_unsynced_names
            .then_some(Loss::Names)
            .into_iter()
            .chain(reshaped)
            .chain(lengths)
            .chain(pages)
    }

    pub(crate) fn unsynced_pages(&self) -> usize {
        self.files
            .iter()
            .map(|file| file.unsynced_pages.len())
            .sum()
    }

    pub fn has_dropped_pages(&self) -> bool {
        self.files.iter().any(|file| !file.dropped_pages.is_empty())
    }

    /// Sorts the losses, and removes those without an effect on the state: the losses of a file
    /// that has no name, and the pages whose changes lie beyond the end of their file.
    pub fn effective(&self, mut losses: Vec<Loss>) -> Vec<Loss> {
        losses.sort_unstable();
        let exists = |file: usize| !self.files[file].paths(&losses).is_empty();
        let is_changed =
            |file: usize| exists(file) && losses.binary_search(&Loss::Reshaping { file }).is_err();
        let has_effect = |loss: &Loss| match *loss {
            Loss::Names => true,
            Loss::Reshaping { file } => exists(file),
            Loss::Length { file, .. } => is_changed(file),
            Loss::Page { file, page } => {
                is_changed(file) && self.is_change_visible(file, page, &losses)
            }
        };
        losses.iter().copied().filter(has_effect).collect()
    }

    /// Whether an unsynced page has a change before the end that the file has after the losses.
    pub(super) fn is_change_visible(&self, file: usize, page: u64, losses: &[Loss]) -> bool {
        let Versions {
            synced, written, ..
        } = &self.files[file];
        match self.length(file, losses).saturating_sub(page * PAGE) {
            PAGE.. => true,
            part => {
                synced.content.page(page)[..part as usize]
                    != written.content.page(page)[..part as usize]
            }
        }
    }

    pub(crate) fn length(&self, of: usize, losses: &[Loss]) -> u64 {
        match losses.get(losses.partition_point(|loss| {
            *loss
                < Loss::Length {
                    file: of,
                    length: 0,
                }
        })) {
            Some(&Loss::Length { file, length }) if file == of => length,
            _ => self.files[of].written.content.length(),
        }
    }

    /// If `loss` cuts an append short, returns the loss of only the last page of that append.
    pub fn mildest(&self, loss: Loss) -> Option<Loss> {
        let Loss::Length { file, .. } = loss else {
            return None;
        };
        Some(Loss::Length {
            file,
            length: self.files[file].append_boundaries().next_back()? * PAGE,
        })
    }

    /// Returns the content of a file after the losses.
    pub(crate) fn content(&self, file: usize, losses: &[Loss]) -> Content {
        let Versions {
            synced,
            written,
            unsynced_pages,
            reshaped,
            ..
        } = &self.files[file];
        if let Some((_, old)) = reshaped
            .as_ref()
            .filter(|_| losses.binary_search(&Loss::Reshaping { file }).is_ok())
        {
            return old.clone();
        }
        let mut content = synced.content.clone();
        content.set_length(self.length(file, losses));
        for &page in unsynced_pages {
            if losses.binary_search(&Loss::Page { file, page }).is_err()
                && content.write(page, written.content.bytes(page))
            {
                content.modified = written.content.modified;
            }
        }
        content
    }

    /// Returns the whole disk after the losses.
    pub fn state(&self, losses: &[Loss]) -> DiskState {
        let entries = self.files.iter().enumerate().map(|(file, versions)| Entry {
            paths: versions.paths(losses).iter().map(Into::into).collect(),
            attributes: versions.attributes.clone(),
            content: self.content(file, losses),
        });
        let mut entries: Vec<_> = entries.filter(|entry| !entry.paths.is_empty()).collect();
        entries.sort_by(|one, other| one.paths.cmp(&other.paths));
        DiskState { entries }
    }

    /// Returns a file on which the node has called `sync_file_range` since its last sync.
    pub fn range_synced(&self) -> Option<&Path> {
        Some(
            self.files
                .iter()
                .filter(|file| file.has_range_sync)
                .find_map(|file| file.written.paths.first())?,
        )
    }
}
