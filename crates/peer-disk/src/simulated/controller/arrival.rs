//! Examines a suspended system call, and refuses it, queues it as a sync, or lets it run.

use std::io;
use std::path::PathBuf;

use peer_seccomp::Answer;
use rustix::io::Errno;

use super::Controller;
use super::effects::apply_sync;
use crate::event::{DiskEvent, SyncMoment};
use crate::os::{self, Effect, Inode};
use crate::simulated::faults::SimulationLimit;
use crate::simulated::journal::Ticket;
use crate::simulated::queue::SuspendedCall;

impl Controller {
    pub(crate) fn receive(&mut self, call: &SuspendedCall) {
        let Err(error) = self.examine(call) else {
            return;
        };

        // Ignore the error if the calling process was killed. The open files of a dead process
        // cannot be inspected. Its sync need not be recorded either, because a system call that
        // never returned promises no durability.
        if !call.is_waiting() {
            return;
        }

        self.lose_track(error);
        if os::is_plain_sync(&call.notification) {
            // The error has left it unknown which file the system call syncs. Queue the system
            // call anyway, so that sync faults still apply to it.
            self.pending_syncs
                .push(call, Ticket::default(), Vec::new(), ".".into());
        } else {
            call.answer(Answer::Continue);
        }
    }

    /// Answers or queues a system call. After an error, it has done neither.
    fn examine(&mut self, call: &SuspendedCall) -> io::Result<()> {
        let effects = os::decode_effects(&call.notification)?;

        let mut first_synced_path = None;
        for effect in &effects {
            if let Some(errno) = self.check_refusal(effect)? {
                call.answer(Answer::Error(errno));
                return Ok(());
            }

            // Locate even the later syncs of a call, because that notes those outside the
            // directory.
            let synced_path = self.locate_sync(effect)?;
            first_synced_path = first_synced_path.or(synced_path);
        }

        match first_synced_path {
            Some(path) if call.is_waiting() => self.begin_sync(call, effects, path),
            _ => {
                self.apply_effects(call, &effects);
                // This does nothing if the creation of a file has answered the system call.
                call.answer(Answer::Continue);
            }
        }
        Ok(())
    }

    /// If the disk refuses an effect, reports that, and returns the error for the system call.
    fn check_refusal(&mut self, effect: &Effect) -> io::Result<Option<Errno>> {
        match effect {
            Effect::Allocate(inode) if self.faults.is_full() => {
                let is_on_disk = self.image.names.locate(inode)?.is_some();
                if !is_on_disk {
                    return Ok(None);
                }
                self.faults.report(DiskEvent::RefusedWrite);
                Ok(Some(Errno::NOSPC))
            }
            Effect::SetUpIoUring => {
                let text = "io_uring is refused (ENOSYS): the simulated disk could not see syncs \
                            that are made through io_uring";
                self.faults.note_limit_once(SimulationLimit::IoUring, text);
                Ok(Some(Errno::NOSYS))
            }
            _ => Ok(None),
        }
    }

    /// Returns the relative path that the effect syncs, or `None` if it syncs nothing on this disk.
    fn locate_sync(&mut self, effect: &Effect) -> io::Result<Option<PathBuf>> {
        match effect {
            Effect::SyncAll => Ok(Some(".".into())),
            Effect::SyncMapped(inode_number) => match self.image.names.find_file(*inode_number)? {
                Some(file) => self.image.names.locate(&file),
                None => Ok(None),
            },
            Effect::Sync(inode) => {
                let path = self.image.names.locate(inode)?;
                if path.is_none() && inode.kind.is_file() {
                    self.note_sync_outside(inode)?;
                }
                Ok(path)
            }
            _ => Ok(None),
        }
    }

    fn note_sync_outside(&mut self, file: &Inode) -> io::Result<()> {
        let path = file.path()?;
        let text = format!("syncs {path:?} outside its directory, where no disk fault applies");
        self.synced_outside.get_or_insert(path);
        self.faults
            .note_limit_once(SimulationLimit::SyncOutside, &text);
        Ok(())
    }

    /// Applies the syncs among the effects to the image, and queues the system call.
    fn begin_sync(&mut self, call: &SuspendedCall, effects: Vec<Effect>, path: PathBuf) {
        let (mut syncs, other_effects): (Vec<_>, _) =
            effects.into_iter().partition(Effect::is_sync);
        if !self.is_tracking() {
            // The image is of no use any more, but sync faults still apply to the call.
            syncs.clear();
        }

        let begun = self.image.begin(|image| {
            for sync in &syncs {
                apply_sync(image, sync)?;
            }
            if let Some(file) = call.length_on_arrival {
                image.omit_appended(file.id, file.length);
            }
            Ok(())
        });
        let ticket = match begun {
            Ok(ticket) => ticket,
            Err(error) => {
                self.lose_track(error);
                Ticket::default()
            }
        };

        self.followers.notify(&path, SyncMoment::Before);
        self.pending_syncs.push(call, ticket, other_effects, path);
    }
}
