//! Records a crash point just before each sync completes.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use super::capture::{Capture, capture};
use super::image::Image;
use crate::crash::{Content, CrashPoint, PAGE, Recording, SyncCall};
use crate::os::InodeId;

/// How long a sync takes during a recording. As on a real disk, other threads then write and
/// acknowledge while the sync is in progress, which exposes an acknowledgement that does not wait
/// for its sync.
pub(super) const LATENCY: Duration = Duration::from_millis(2);
/// The memory that the crash points may use beyond the first one, in bytes. Later syncs are only
/// counted.
const MEMORY: u64 = 1 << 30;
/// Estimates of the memory that a crash point needs for its stack, and for each of its files.
const POINT_BYTES: u64 = 32 << 10;
const FILE_BYTES: u64 = 512;

pub(super) struct Recorder {
    /// The log to which the workload appends its acknowledgements.
    log: File,
    points: Vec<CrashPoint>,
    syncs: usize,
    /// The contents at the last crash point. The next one shares their unchanged pages.
    previous: HashMap<InodeId, Content>,
    memory: u64,
}

impl Recorder {
    pub(super) fn new(log: File) -> Self {
        Self {
            log,
            points: Vec::new(),
            syncs: 0,
            previous: HashMap::new(),
            memory: 0,
        }
    }

    pub(super) fn before_sync(
        &mut self,
        image: &mut Image,
        sync: impl FnOnce(usize) -> SyncCall,
    ) -> io::Result<()> {
        self.syncs += 1;
        if self.memory < MEMORY {
            self.record(image, Some(sync(self.syncs)))
        } else {
            Ok(())
        }
    }

    pub(super) fn finish(
        mut self,
        image: &mut Image,
        synced_outside: Option<PathBuf>,
    ) -> io::Result<Recording> {
        self.record(image, None)?;
        Ok(Recording {
            points: self.points,
            syncs: self.syncs,
            synced_outside,
            exempt: image.exempt.first().cloned(),
        })
    }

    fn record(&mut self, image: &mut Image, sync: Option<SyncCall>) -> io::Result<()> {
        let before = self.log.metadata()?.len();
        let Capture {
            snapshot,
            inodes,
            is_consistent,
        } = capture(image)?;
        if !is_consistent && sync.is_some() {
            return Ok(());
        }
        // An acknowledgement during the snapshot counts, because no sync has completed meanwhile.
        // But a synchronous write may have completed, after its file was read.
        let has_synchronous_writes =
            !image.written_through().is_empty() || !image.outside.created.is_empty();
        let log_length = if has_synchronous_writes {
            before
        } else {
            self.log.metadata()?.len()
        };
        let contents = inodes
            .iter()
            .zip(&snapshot.files)
            .map(|(inode, file)| (inode.id, file.written.content.clone()));
        let mut previous = std::mem::replace(&mut self.previous, contents.collect());
        if !self.points.is_empty() {
            for (id, content) in &self.previous {
                let new_pages = content
                    .changed_since(&previous.remove(id).unwrap_or_default())
                    .len();
                self.memory += FILE_BYTES + new_pages as u64 * PAGE;
            }
            self.memory += POINT_BYTES + (snapshot.unsynced_pages() * size_of::<u64>()) as u64;
        }
        self.points.push(CrashPoint {
            snapshot,
            log_length,
            sync,
        });
        Ok(())
    }
}
