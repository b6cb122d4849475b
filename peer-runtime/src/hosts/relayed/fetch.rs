//! Reads the files in a node's directory on a remote host. They go into the bundle of diagnostic
//! files that a failed test leaves.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use crate::util::files::{FetchedFile, is_log};

/// The size limit for one file.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// The size limit for a whole directory. All files travel in a single message, which blocks other
/// messages while it is sent.
const MAX_TOTAL_BYTES: u64 = 4 << 20;
/// The maximum number of directory entries to list.
const MAX_ENTRIES: usize = 1_000;

/// Reads the files in `directory`: logs first, and small files before large ones. Does not follow
/// symbolic links inside `directory`.
pub(super) fn read_directory(directory: &Path) -> Vec<FetchedFile> {
    let mut listing = list_recursively(directory);
    listing
        .files
        .sort_by_cached_key(|file| (!is_log(&file.path), file.size));

    let mut fetched = listing.skipped;
    let mut remaining_bytes = MAX_TOTAL_BYTES;
    for ListedFile { path, size } in listing.files {
        let limit = remaining_bytes.min(MAX_FILE_BYTES);
        let content = read_within_limit(&directory.join(&path), size, limit);
        if let Ok(bytes) = &content {
            remaining_bytes -= bytes.len() as u64;
        }
        fetched.push(FetchedFile {
            path: path.into(),
            size,
            content: content.map_err(|error| error.to_string()),
        });
    }
    fetched
}

/// The entries below a directory, with paths that are relative to it.
#[derive(Default)]
struct DirectoryListing {
    files: Vec<ListedFile>,
    /// The entries that will not be read. Each has the reason in place of its content.
    skipped: Vec<FetchedFile>,
}

struct ListedFile {
    path: PathBuf,
    size: u64,
}

impl DirectoryListing {
    fn skip(&mut self, path: PathBuf, reason: String) {
        self.skipped.push(FetchedFile {
            path: path.into(),
            size: 0,
            content: Err(reason),
        });
    }
}

/// Lists up to [`MAX_ENTRIES`] entries, breadth first. Each listed folder that has further entries
/// is recorded as skipped.
fn list_recursively(directory: &Path) -> DirectoryListing {
    let mut listing = DirectoryListing::default();
    let mut entry_count = 0;
    let mut folders = VecDeque::from([PathBuf::new()]);

    while let Some(folder) = folders.pop_front() {
        // The directory may not exist if the node has never used it.
        let Ok(entries) = fs::read_dir(directory.join(&folder)) else {
            continue;
        };
        for entry in entries.flatten() {
            entry_count += 1;
            if entry_count > MAX_ENTRIES {
                let reason = format!("the entries after the first {MAX_ENTRIES} of this node");
                listing.skip(folder, reason);
                break;
            }

            let path = folder.join(entry.file_name());
            match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => folders.push_back(path),
                Ok(metadata) if metadata.is_file() => listing.files.push(ListedFile {
                    path,
                    size: metadata.len(),
                }),
                _ => listing.skip(path, "not a regular file".into()),
            }
        }
    }
    listing
}

/// Reads the whole file if it fits into `limit` bytes. Otherwise reads the last `limit` bytes of a
/// log, and fails for any other file.
fn read_within_limit(path: &Path, size: u64, limit: u64) -> io::Result<Vec<u8>> {
    let can_read_tail = limit > 0 && is_log(path);
    if size > limit && !can_read_tail {
        return Err(io::Error::other(format!(
            "too large: the file exceeds the limit of {limit} bytes"
        )));
    }

    let mut file = File::open(path)?;
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(size.saturating_sub(limit)))?;
    file.take(size.min(limit)).read_to_end(&mut bytes)?;
    Ok(bytes)
}
