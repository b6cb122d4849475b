//! Reads the files in a node's directory on a remote host. They go into the bundle of diagnostic
//! files that a failed test leaves.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use crate::util::files::{FetchedFile, is_log};

/// The size limits for one file and for a whole directory. All files travel in a single message,
/// which blocks other messages while it is sent.
const MAX_FILE_BYTES: u64 = 1 << 20;
const MAX_TOTAL_BYTES: u64 = 4 << 20;
/// The maximum number of directory entries to list.
const MAX_ENTRIES: usize = 1_000;

/// Reads the files in `directory`: logs first, and small files before large ones. Does not follow
/// symbolic links inside `directory`.
pub(super) fn read_directory(directory: &Path) -> Vec<FetchedFile> {
    let (mut folders, mut found, mut files, mut listed) =
        (VecDeque::from([PathBuf::new()]), Vec::new(), Vec::new(), 0);
    while let Some(folder) = folders.pop_front() {
        // The directory may not exist if the node has never used it.
        for entry in fs::read_dir(directory.join(&folder))
            .into_iter()
            .flatten()
            .flatten()
        {
            listed += 1;
            if listed > MAX_ENTRIES {
                let content = Err(format!(
                    "the entries after the first {MAX_ENTRIES} of this node"
                ));
                files.push(FetchedFile {
                    path: folder.into(),
                    size: 0,
                    content,
                });
                break;
            }
            match (folder.join(entry.file_name()), entry.metadata()) {
                (path, Ok(metadata)) if metadata.is_dir() => folders.push_back(path),
                (path, Ok(metadata)) if metadata.is_file() => found.push((path, metadata.len())),
                (path, _) => files.push(FetchedFile {
                    path: path.into(),
                    size: 0,
                    content: Err("not a regular file".into()),
                }),
            }
        }
    }
    found.sort_by_cached_key(|(path, size)| (!is_log(path), *size));
    let mut room = MAX_TOTAL_BYTES;
    for (path, size) in found {
        let content = read_within_limit(&directory.join(&path), size, room.min(MAX_FILE_BYTES))
            .map_err(|error| error.to_string());
        room -= content.as_ref().map_or(0, |bytes| bytes.len() as u64);
        files.push(FetchedFile {
            path: path.into(),
            size,
            content,
        });
    }
    files
}

/// Reads the whole file if it fits into `limit` bytes. Otherwise reads the last `limit` bytes of a
/// log, and fails for any other file.
fn read_within_limit(path: &Path, size: u64, limit: u64) -> io::Result<Vec<u8>> {
    if size > limit && (limit == 0 || !is_log(path)) {
        return Err(io::Error::other(format!(
            "too large: the file exceeds the limit of {limit} bytes"
        )));
    }
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(size.saturating_sub(limit)))?;
    file.take(size.min(limit)).read_to_end(&mut bytes)?;
    Ok(bytes)
}
