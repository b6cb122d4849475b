//! Records a crash point just before each sync completes.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::mem;
use std::path::PathBuf;
use std::time::Duration;

use super::capture::{Capture, capture};
use super::image::Image;
use crate::crash::{CrashPoint, FileContent, PAGE_SIZE, Recording, SyncCall};
use crate::os::InodeId;

/// How long a sync takes during a recording. As on a real disk, other threads then write and
/// acknowledge while the sync is in progress, which exposes an acknowledgement that does not wait
/// for its sync.
pub(super) const RECORDED_SYNC_LATENCY: Duration = Duration::from_millis(2);

/// The memory that the crash points may use beyond the first one, in bytes. Later syncs are only
/// counted.
const MAX_MEMORY: u64 = 1 << 30;

/// Estimates of the memory that a crash point needs for its stack, and for each of its files.
const BYTES_PER_POINT: u64 = 32 << 10;
const BYTES_PER_FILE: u64 = 512;

pub(super) struct Recorder {
    /// The log to which the workload appends its acknowledgements.
    log: File,
    points: Vec<CrashPoint>,
    /// The number of syncs so far, including those without a crash point.
    sync_count: usize,
    /// The written contents at the last crash point. The next one shares their unchanged pages.
    last_contents: HashMap<InodeId, FileContent>,
    /// An estimate of the memory that the crash points use beyond the first one, in bytes.
    used_memory: u64,
}

impl Recorder {
    pub(super) fn new(log: File) -> Self {
        Self {
            log,
            points: Vec::new(),
            sync_count: 0,
            last_contents: HashMap::new(),
            used_memory: 0,
        }
    }

    /// Counts a sync that is about to complete, and records a crash point if there is memory for
    /// it. Only then does it call `describe_sync`, with the number of the sync.
    pub(super) fn record_sync(
        &mut self,
        image: &mut Image,
        describe_sync: impl FnOnce(usize) -> SyncCall,
    ) -> io::Result<()> {
        self.sync_count += 1;
        if self.used_memory >= MAX_MEMORY {
            return Ok(());
        }

        let sync = describe_sync(self.sync_count);
        self.record_point(image, Some(sync))
    }

    /// Records the last crash point. `synced_outside` is a file that the peer has synced outside
    /// its directory.
    pub(super) fn finish(
        mut self,
        image: &mut Image,
        synced_outside: Option<PathBuf>,
    ) -> io::Result<Recording> {
        self.record_point(image, None)?;
        Ok(Recording {
            points: self.points,
            sync_count: self.sync_count,
            synced_outside,
            exempt_path: image.exempt_paths.first().cloned(),
        })
    }

    /// Records the current state as a crash point. `sync` is `None` at the end of the workload.
    fn record_point(&mut self, image: &mut Image, sync: Option<SyncCall>) -> io::Result<()> {
        let log_length_before = self.log.metadata()?.len();
        let capture = capture(image)?;
        // A state that no real disk may have had could fail a correct server. But a recording
        // always has a point for the end of the workload.
        if !capture.is_consistent && sync.is_some() {
            return Ok(());
        }

        // An acknowledgement during the snapshot counts, because no sync has completed meanwhile.
        // But a synchronous write may have completed, after its file was read.
        let has_synchronous_writes =
            !image.write_through_files().is_empty() || image.outside.has_write_through_creations();
        let log_length = if has_synchronous_writes {
            log_length_before
        } else {
            self.log.metadata()?.len()
        };

        self.count_memory(&capture);
        self.points.push(CrashPoint {
            snapshot: capture.snapshot,
            log_length,
            sync,
        });
        Ok(())
    }

    /// Adds the memory that a new crash point does not share with the last one to `used_memory`.
    fn count_memory(&mut self, capture: &Capture) {
        let contents = capture
            .inodes
            .iter()
            .zip(&capture.snapshot.files)
            .map(|(inode, file)| (inode.id, file.written.content.clone()))
            .collect();
        let mut older_contents = mem::replace(&mut self.last_contents, contents);
        if self.points.is_empty() {
            return;
        }

        for (id, content) in &self.last_contents {
            let older = older_contents.remove(id).unwrap_or_default();
            let new_pages = content.pages_changed_since(&older).len() as u64;
            self.used_memory += BYTES_PER_FILE + new_pages * PAGE_SIZE;
        }

        let page_list_bytes = capture.snapshot.unsynced_page_count() * size_of::<u64>();
        self.used_memory += BYTES_PER_POINT + page_list_bytes as u64;
    }
}
