//! One file of a snapshot, as the node has synced it and as the node has written it.

use std::mem;
use std::ops::Range;
use std::path::PathBuf;

use super::content::{FileContent, PAGE_SIZE};
use super::state::FileAttributes;

/// The names and the content of a file. A directory or a symbolic link has an empty content.
#[derive(Clone, Default)]
pub struct FileVersion {
    /// Sorted, and relative to the peer's directory. A file that does not exist in this version has
    /// no path.
    pub paths: Vec<PathBuf>,
    pub content: FileContent,
}

/// A change after which the pages of a file no longer correspond to its synced pages. No real disk
/// has a mixture of the pages from before and after such a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reshaping {
    /// A truncation to length 0.
    Emptying,
    /// A move of data to other offsets, as by `FALLOC_FL_COLLAPSE_RANGE`.
    Shift,
}

/// A [`Reshaping`] that the node has not synced.
pub(super) struct UnsyncedReshaping {
    pub(super) kind: Reshaping,
    /// The content at the last sync, which the file has after a loss of the reshaping.
    pub(super) content_before: FileContent,
}

/// One file as the node has synced it, and as the node has written it.
pub struct FileVersions {
    pub(super) attributes: FileAttributes,
    /// If this is set, `synced.content` is not the content at the last sync. It is the least that a
    /// power loss leaves if it keeps the reshaping, and the other unsynced changes build on it.
    pub(super) reshaping: Option<UnsyncedReshaping>,
    pub(crate) synced: FileVersion,
    pub(crate) written: FileVersion,
    /// The pages in which `written` differs from `synced`, in ascending order.
    pub(super) unsynced_pages: Vec<u64>,
    /// Whether the node has called `sync_file_range` on the file since its last sync.
    pub(crate) has_range_sync: bool,
    /// The pages that a failed sync has dropped. Both versions lack them.
    pub(crate) dropped_pages: Vec<u64>,
}

impl FileVersions {
    /// `reshaping` says how the node has reshaped the file since its last sync.
    pub fn new(
        attributes: FileAttributes,
        mut synced: FileVersion,
        written: FileVersion,
        reshaping: Option<Reshaping>,
    ) -> Self {
        // An empty synced file has no pages that a power loss could mix with the new ones.
        let mut unsynced_reshaping = None;
        if let Some(kind) = reshaping
            && synced.content.length() > 0
        {
            let content_after = match kind {
                Reshaping::Emptying => FileContent::default(),
                // A shift saves the writes before it. It is not known which writes those were, so
                // all of them count as saved.
                Reshaping::Shift => written.content.clone(),
            };
            let content_before = mem::replace(&mut synced.content, content_after);
            unsynced_reshaping = Some(UnsyncedReshaping {
                kind,
                content_before,
            });
        }

        let unsynced_pages = written.content.pages_changed_since(&synced.content);
        Self {
            attributes,
            reshaping: unsynced_reshaping,
            synced,
            written,
            unsynced_pages,
            has_range_sync: false,
            dropped_pages: Vec::new(),
        }
    }

    pub(super) fn has_unsynced_names(&self) -> bool {
        self.synced.paths != self.written.paths
    }

    pub(super) fn has_unsynced_content(&self) -> bool {
        self.reshaping.is_some() || self.has_unsynced_length() || !self.unsynced_pages.is_empty()
    }

    pub(super) fn has_unsynced_length(&self) -> bool {
        self.synced.content.length() != self.written.content.length()
    }

    /// Returns the pages at whose start a partly saved append can end. For an append from byte 1 to
    /// byte 9,000, these are the pages 1 and 2, which begin at the bytes 4,096 and 8,192.
    ///
    /// Growth that contains a page of zeros, or that ends at a page boundary, may be one
    /// `ftruncate` or `fallocate`, which leaves no length in between. The result is then empty.
    pub(super) fn append_boundaries(&self) -> Range<u64> {
        let written_length = self.written.content.length();
        let first_page = self.synced.content.length() / PAGE_SIZE + 1;
        let end_page = written_length.div_ceil(PAGE_SIZE);

        // A page beyond the synced length is an unsynced page unless it is all zeros.
        let earlier_pages = self
            .unsynced_pages
            .partition_point(|&page| page < first_page);
        let appended_pages = (self.unsynced_pages.len() - earlier_pages) as u64;
        let has_data_in_each_page = first_page + appended_pages == end_page;

        if has_data_in_each_page && !written_length.is_multiple_of(PAGE_SIZE) {
            first_page..end_page
        } else {
            0..0
        }
    }
}
