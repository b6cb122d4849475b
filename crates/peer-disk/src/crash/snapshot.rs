//! A disk at one moment, and the rules for what a power loss can leave of it.
//!
//! A power loss keeps or loses each of these unsynced changes, independently of the others:
//!
//! - **The names of all files together.** If they are lost, every file has its synced paths.
//! - **The reshaping of a file**, such as a truncation to length 0. If it is lost, the file has its
//!   synced content, and its other losses do not matter.
//! - **The length of a file.** If it is lost, the file has its synced length, or ends at a page
//!   boundary within its append.
//! - **A page.** If it is lost, it has its synced bytes, or zeros if it was never synced.
//!
//! To build the content of a file, a snapshot begins with the synced content, sets the length that
//! the losses give it, and then copies each unsynced page that is not lost. In this example, a
//! capital letter is a whole page, and `z` is a part of a page:
//!
//! ```text
//! synced     A B
//! written    A X Y z       the unsynced pages are 1, 2 and 3
//! losses     Length { length: 3 * 4096 }, Page { page: 1 }
//!
//! A B        the synced content
//! A B 0      with the length of the loss, which is in the middle of the append
//! A B Y      with page 2; page 1 is lost, and page 3 is beyond the end
//! ```
//!
//! Adding the loss of page 3 to that list would give the same state.
//! [`Snapshot::effective_losses`] removes such losses, so that callers can compare states by their
//! lists.

use std::path::{Path, PathBuf};

use super::content::{FileContent, PAGE_SIZE};
use super::state::{DiskState, Entry};
use super::versions::FileVersions;

/// The files of a disk, in an order that depends only on their paths.
pub struct Snapshot {
    pub(crate) files: Vec<FileVersions>,
    /// The indices of the files whose content has an unsynced change.
    changed_indices: Vec<usize>,
    pub(super) has_unsynced_names: bool,
}

/// One unsynced change that a power loss undoes. `file` is an index into the files of a snapshot.
///
/// Lists of losses are sorted, so that a binary search finds a loss in them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Loss {
    /// All unsynced creations, renames and removals. File systems save these in order, and a
    /// snapshot does not know that order. So keeping only some of them could give a state that no
    /// real disk has.
    Names,
    /// A [`Reshaping`](super::Reshaping), and all other unsynced changes of the file.
    Reshaping { file: usize },
    /// The file has this length instead of its written length.
    Length { file: usize, length: u64 },
    /// The page has its synced bytes, or zeros if it was never synced.
    Page { file: usize, page: u64 },
}

impl Loss {
    /// Whether the sorted list `losses` contains this loss.
    pub(super) fn is_in(self, losses: &[Self]) -> bool {
        losses.binary_search(&self).is_ok()
    }
}

impl Snapshot {
    pub fn new(files: Vec<FileVersions>) -> Self {
        let changed_indices = (0..files.len())
            .filter(|&file| files[file].has_unsynced_content())
            .collect();
        let has_unsynced_names = files.iter().any(FileVersions::has_unsynced_names);

        Self {
            files,
            changed_indices,
            has_unsynced_names,
        }
    }

    /// Returns the files whose content has an unsynced change, with their indices.
    pub(super) fn changed_files(&self) -> impl Iterator<Item = (usize, &FileVersions)> {
        self.changed_indices
            .iter()
            .map(|&file| (file, &self.files[file]))
    }

    /// Returns a loss for each unsynced change, in sorted order.
    pub fn all_losses(&self) -> impl Iterator<Item = Loss> {
        let names = self.has_unsynced_names.then_some(Loss::Names);
        let reshapings = self
            .changed_files()
            .filter(|(_, versions)| versions.reshaping.is_some())
            .map(|(file, _)| Loss::Reshaping { file });
        let lengths = self
            .changed_files()
            .filter(|(_, versions)| versions.has_unsynced_length())
            .map(|(file, versions)| Loss::Length {
                file,
                length: versions.synced.content.length(),
            });
        let pages = self.changed_files().flat_map(|(file, versions)| {
            let pages = versions.unsynced_pages.iter();
            pages.map(move |&page| Loss::Page { file, page })
        });

        names
            .into_iter()
            .chain(reshapings)
            .chain(lengths)
            .chain(pages)
    }

    pub(crate) fn unsynced_page_count(&self) -> usize {
        self.files
            .iter()
            .map(|file| file.unsynced_pages.len())
            .sum()
    }

    /// Whether a failed sync has dropped a page of any file.
    pub fn has_dropped_pages(&self) -> bool {
        self.files.iter().any(|file| !file.dropped_pages.is_empty())
    }

    /// Returns a file on which the node has called `sync_file_range` since its last sync.
    pub fn range_synced_file(&self) -> Option<&Path> {
        self.files
            .iter()
            .filter(|file| file.has_range_sync)
            .find_map(|file| file.written.paths.first())
            .map(PathBuf::as_path)
    }

    /// Sorts the losses, and removes those without an effect on the state: the losses of a file
    /// that has no name, the lengths and pages of a file whose reshaping is lost, and the pages
    /// whose changes lie beyond the end of their file.
    pub fn effective_losses(&self, mut losses: Vec<Loss>) -> Vec<Loss> {
        losses.sort_unstable();
        losses
            .iter()
            .copied()
            .filter(|&loss| self.has_effect(loss, &losses))
            .collect()
    }

    /// Whether `loss` changes the state that the other `losses` give.
    fn has_effect(&self, loss: Loss, losses: &[Loss]) -> bool {
        let exists = |file| !self.paths_after(file, losses).is_empty();
        let loses_reshaping = |file| Loss::Reshaping { file }.is_in(losses);

        match loss {
            Loss::Names => true,
            Loss::Reshaping { file } => exists(file),
            Loss::Length { file, .. } => exists(file) && !loses_reshaping(file),
            Loss::Page { file, page } => {
                exists(file) && !loses_reshaping(file) && self.is_change_visible(file, page, losses)
            }
        }
    }

    /// Whether an unsynced page has a change before the end that the file has after the losses.
    pub(super) fn is_change_visible(&self, file: usize, page: u64, losses: &[Loss]) -> bool {
        let bytes_until_end = self
            .length_after(file, losses)
            .saturating_sub(page * PAGE_SIZE);
        if bytes_until_end >= PAGE_SIZE {
            return true;
        }

        let versions = &self.files[file];
        let visible = ..bytes_until_end as usize;
        versions.synced.content.padded_page(page)[visible]
            != versions.written.content.padded_page(page)[visible]
    }

    /// If `loss` cuts an append short, returns the loss of only the last page of that append.
    pub fn mildest_length_loss(&self, loss: Loss) -> Option<Loss> {
        let Loss::Length { file, .. } = loss else {
            return None;
        };

        let last_page = self.files[file].append_boundaries().next_back()?;
        Some(Loss::Length {
            file,
            length: last_page * PAGE_SIZE,
        })
    }

    /// Returns the paths of a file after the losses. A file without a path does not exist.
    pub(super) fn paths_after(&self, file: usize, losses: &[Loss]) -> &[PathBuf] {
        // `Loss::Names` sorts before all other losses.
        if losses.first() == Some(&Loss::Names) {
            &self.files[file].synced.paths
        } else {
            &self.files[file].written.paths
        }
    }

    /// Returns the length of a file after the losses, if the file keeps its reshaping.
    pub(super) fn length_after(&self, file: usize, losses: &[Loss]) -> u64 {
        // If the list has a loss of this file's length, that is the first one from here on.
        let lower_bound = Loss::Length { file, length: 0 };
        let index = losses.partition_point(|loss| *loss < lower_bound);

        match losses.get(index) {
            Some(&Loss::Length {
                file: found,
                length,
            }) if found == file => length,
            _ => self.files[file].written.content.length(),
        }
    }

    /// Returns the content of a file after the losses.
    pub(crate) fn content_after(&self, file: usize, losses: &[Loss]) -> FileContent {
        let versions = &self.files[file];
        if let Some(reshaping) = &versions.reshaping
            && (Loss::Reshaping { file }).is_in(losses)
        {
            return reshaping.content_before.clone();
        }

        let written = &versions.written.content;
        let mut content = versions.synced.content.clone();
        content.set_length(self.length_after(file, losses));

        for &page in &versions.unsynced_pages {
            if (Loss::Page { file, page }).is_in(losses) {
                continue;
            }
            let has_changed = content.write_page(page, written.page(page));
            if has_changed {
                content.modified = written.modified;
            }
        }
        content
    }

    /// Returns the whole disk after the losses.
    pub fn state_after(&self, losses: &[Loss]) -> DiskState {
        let mut entries = Vec::new();
        for (file, versions) in self.files.iter().enumerate() {
            let paths = self.paths_after(file, losses);
            if paths.is_empty() {
                continue;
            }
            entries.push(Entry {
                paths: paths.iter().map(Into::into).collect(),
                attributes: versions.attributes.clone(),
                content: self.content_after(file, losses),
            });
        }

        // This puts each directory before its content.
        entries.sort_by(|one, other| one.paths.cmp(&other.paths));
        DiskState { entries }
    }
}
