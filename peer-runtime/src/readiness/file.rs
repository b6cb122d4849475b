//! Detects that a program is ready by a change to a file.

use std::fs::{self, Metadata};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use peer_base::util::io_thread;
use rustix::fs::{Mode, OFlags};

use crate::os::{self, processes};

/// File metadata that is compared to detect whether a file has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct FileChangeStamp {
    file: (u64, u64),
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl FileChangeStamp {
    fn from_metadata(found: &Metadata) -> Self {
        Self {
            file: (found.dev(), found.ino()),
            size: found.size(),
            modified: (found.mtime(), found.mtime_nsec()),
            changed: (found.ctime(), found.ctime_nsec()),
        }
    }
}

/// The state of a file that already existed before the program was started.
#[derive(Debug)]
pub(super) struct PreexistingFile {
    stamp: FileChangeStamp,
    /// The ids of other processes that had the file open for writing.
    writers: Vec<u32>,
    /// Holds an old socket file open, so that its inode number is not reused. A new socket could
    /// otherwise get the same number and the same coarse timestamps.
    _socket: Option<OwnedFd>,
}

impl PreexistingFile {
    pub(super) async fn inspect(path: &Path) -> Option<Self> {
        let found = fs::metadata(path).ok()?;
        let pin =
            || rustix::fs::open(path, os::OPEN_TO_ENTER | OFlags::CLOEXEC, Mode::empty()).ok();
        let socket = found.file_type().is_socket().then(pin).flatten();
        let mut writers = Vec::new();
        if found.is_file() {
            let path = path.to_owned();
            let others = move || {
                writers_among(
                    processes::all_pids().filter(|pid| *pid != std::process::id()),
                    &path,
                )
            };
            // Use a blocking thread, because reading the descriptors of all processes is slow.
            writers = io_thread::handle()
                .spawn_blocking(others)
                .await
                .unwrap_or_default();
        }
        Some(Self {
            stamp: FileChangeStamp::from_metadata(&found),
            writers,
            _socket: socket,
        })
    }

    /// Checks whether the file at `path` may come from an earlier process instead of the new peer.
    /// If so, returns the reason. `found` is the file's current metadata.
    pub(super) fn stale_reason(&self, path: &Path, found: &Metadata) -> Option<String> {
        let stamp = FileChangeStamp::from_metadata(found);
        if stamp == self.stamp {
            return Some("the file has not changed since the program started".to_owned());
        }
        let writer = *writers_among(self.writers.iter().copied(), path).first()?;
        let name = processes::name(writer);
        Some(format!(
            "`{name}` (os pid {writer}) has had the file open for writing since before the peer \
             was started"
        ))
    }
}

fn writers_among(pids: impl Iterator<Item = u32>, path: &Path) -> Vec<u32> {
    let Ok(path) = fs::canonicalize(path) else {
        return Vec::new();
    };
    pids.filter(|pid| {
        os::files_open_for_writing(*pid)
            .iter()
            .any(|(_, name, _)| *name == path)
    })
    .collect()
}
