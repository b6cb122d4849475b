//! Applies the effects of a system call to the image.

use std::io;
use std::mem;
use std::path::PathBuf;

use peer_seccomp::Answer;

use super::Controller;
use crate::event::DiskEvent;
use crate::os::{Creation, CreationOutcome, Effect, Inode};
use crate::simulated::faults::SimulationLimit;
use crate::simulated::image::Image;
use crate::simulated::queue::SuspendedCall;

impl Controller {
    /// Applies effects that are final at once. Does nothing if the caller no longer waits, because
    /// the kernel will then not run its system call.
    pub(super) fn apply_effects(&mut self, call: &SuspendedCall, effects: &[Effect]) {
        if !self.is_tracking() || !call.is_waiting() {
            return;
        }

        for effect in effects {
            if let Err(error) = self.apply_effect(call, effect) {
                self.lose_track(error);
                return;
            }
        }
    }

    fn apply_effect(&mut self, call: &SuspendedCall, effect: &Effect) -> io::Result<()> {
        let contents = &mut self.image.contents;
        match effect {
            // Only syncs outside the directory get here, and no fault applies to those.
            Effect::Sync(_) | Effect::SyncMapped(_) | Effect::SyncAll => {
                self.image.commit(|image| apply_sync(image, effect))?;
            }
            Effect::SyncRange(file) => {
                self.image.range_synced.insert(file.birth_id);
                contents.check_rewrites_before_writeback(file)?;
            }
            Effect::BypassCache(file) => {
                contents.uncached_files.insert(file.as_ref());
                if let Some(file) = file {
                    contents.check_rewrites_before_writeback(file)?;
                }
            }
            Effect::PunchHoles(file) => contents.punched_files.insert(file.as_ref()),
            Effect::Shift(file) => {
                contents.record_shift(file.id);
                self.report_spared_pages()?;
            }
            Effect::WriteThrough(file) => self.mark_write_through(file)?,
            Effect::CreateWriteThrough(creation) => {
                let is_on_disk = self.image.names.locate(&creation.directory)?.is_some();
                if is_on_disk {
                    self.create_write_through(call, creation)?;
                } else {
                    let path = creation.path()?;
                    self.image.outside.record_write_through_creation(path);
                }
            }
            // These matter only for the refusal of a system call.
            Effect::Allocate(_) | Effect::SetUpIoUring => {}
        }
        Ok(())
    }

    /// Creates a write-through file for the peer, and records the file before its `open` returns.
    /// Afterwards the peer may rename or remove it.
    fn create_write_through(
        &mut self,
        call: &SuspendedCall,
        creation: &Creation,
    ) -> io::Result<()> {
        match creation.perform()? {
            CreationOutcome::Created { file, inode } => {
                // The path is read before the peer can change it. An error is returned only after
                // the handover, because the file exists now, and the peer must get it.
                let path = self.image.names.locate(&inode);
                let hand_over = || creation.hand_over(file, &call.listener, &call.notification);
                let is_handed_over = self.image.commit_creation(&inode, hand_over)?;
                if is_handed_over && let Some(path) = path? {
                    self.note_exempt_path(path);
                }
            }
            CreationOutcome::AlreadyExists(Some(file)) => self.mark_write_through(&file)?,
            CreationOutcome::AlreadyExists(None) => {}
            CreationOutcome::Failed(errno) => {
                call.answer(Answer::Error(errno));
            }
        }
        Ok(())
    }

    fn mark_write_through(&mut self, file: &Inode) -> io::Result<()> {
        if let Some(path) = self.image.names.locate(file)? {
            self.note_exempt_path(path);
        }
        self.image.commit(|image| image.mark_write_through(file))
    }

    /// Notes that the file at this relative path cannot lose data.
    fn note_exempt_path(&mut self, path: PathBuf) {
        let text = format!(
            "writes {path:?} synchronously: the file cannot lose data, and `O_SYNC` bypasses sync \
             faults"
        );
        self.faults
            .note_limit_once(SimulationLimit::WriteThrough, &text);
        self.image.exempt_paths.insert(path);
    }

    /// Reports each file in which a shift of data has saved pages that a failed sync should have
    /// dropped.
    pub(super) fn report_spared_pages(&mut self) -> io::Result<()> {
        for file in mem::take(&mut self.image.contents.files_with_spared_pages) {
            if let Some(path) = self.image.names.locate(&file)? {
                self.faults.report(DiskEvent::SparedPages(path));
            }
        }
        Ok(())
    }
}

/// Applies an effect to the image if it is a sync.
pub(super) fn apply_sync(image: &mut Image, effect: &Effect) -> io::Result<()> {
    match effect {
        Effect::Sync(inode) => image.sync(inode),
        Effect::SyncMapped(inode_number) => image.sync_mapped(*inode_number),
        Effect::SyncAll => image.sync_all(),
        _ => Ok(()),
    }
}
