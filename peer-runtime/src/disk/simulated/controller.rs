//! The controller thread of a disk. It answers the peer's suspended system calls and executes the test's requests.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use tokio::sync::oneshot;

use super::faults::{Faults, Remark};
use super::image::Image;
use super::restore::restore;
use crate::disk::loss::PowerLoss;
use crate::disk::sync_fault::SyncFault;
use crate::os::disk::{self, Effect, Inode};
use crate::os::seccomp::{Answer, Listener, Notification};

pub(super) type Job = Box<dyn FnOnce(&mut Controller) + Send>;

/// A suspended system call.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) listener: Arc<Listener>,
    pub(super) notification: Notification,
}

impl Call {
    pub(super) fn answer(&self, answer: Answer) {
        self.listener.answer(&self.notification, answer);
    }

    fn is_waiting(&self) -> bool {
        self.listener.is_waiting(&self.notification)
    }
}

/// A suspended system call that syncs something on this disk.
struct PendingSync {
    call: Call,
    effects: Vec<Effect>,
    path: PathBuf,
    since: Instant,
}

pub(super) struct Controller {
    pub(super) image: Image,
    pub(super) faults: Faults,
    pending: VecDeque<PendingSync>,
    /// The callers that wait until `SyncFault::Hold` blocks a sync. Each receives the path of that sync.
    pub(super) watchers: Vec<oneshot::Sender<PathBuf>>,
    /// The first error after which the image may be missing synced data. Once this is set, the peer keeps running, but
    /// any request for a power loss fails.
    problem: Option<io::Error>,
    /// The first file that the peer has synced outside its directory since the last power loss.
    synced_outside: Option<PathBuf>,
    /// Whether the peer has ever synced anything on this disk.
    has_synced: bool,
}

impl Controller {
    pub(super) fn new(image: Image, faults: Faults) -> Self {
        Self {
            image,
            faults,
            pending: VecDeque::new(),
            watchers: Vec::new(),
            problem: None,
            synced_outside: None,
            has_synced: false,
        }
    }

    pub(super) fn run(mut self, jobs: &Receiver<Job>) {
        loop {
            match jobs.recv_timeout(self.advance()) {
                Ok(job) => job(&mut self),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Answers the pending syncs that no fault delays or blocks any longer. Returns the time until the next delayed
    /// sync is due.
    fn advance(&mut self) -> Duration {
        let fault = self.faults.sync();
        if !self.pending.is_empty() {
            self.has_synced = true;
            self.faults.met_sync();
        }
        if fault == Some(SyncFault::Hold) {
            if let Some(sync) = self.pending.front() {
                // Sending fails if a watcher has stopped waiting, which is harmless.
                self.watchers.drain(..).for_each(|watcher| drop(watcher.send(sync.path.clone())));
            }
            return Duration::MAX;
        }
        self.watchers.clear();
        while let Some(sync) = self.pending.pop_front() {
            let waited = sync.since.elapsed();
            match fault {
                Some(SyncFault::Delay(delay)) if waited < delay => {
                    self.pending.push_front(sync);
                    return delay - waited;
                }
                Some(SyncFault::Fail) => sync.call.answer(Answer::Error(Errno::IO)),
                // The image records this sync, so skip the slow sync of the real disk.
                _ if self.problem.is_none() && disk::is_plain_sync(&sync.call.notification) => {
                    self.complete(&sync.call, &sync.effects, Answer::Value(0));
                }
                _ => self.complete(&sync.call, &sync.effects, Answer::Continue),
            }
        }
        Duration::MAX
    }

    pub(super) fn receive(&mut self, call: &Call) {
        // Ignore the error if the calling process was killed. The open files of a dead process cannot be inspected. Its
        // sync need not be recorded either, because a system call that never returned promises no durability.
        if let Err(error) = self.admit(call)
            && call.is_waiting()
        {
            self.fail(error);
            if disk::is_plain_sync(&call.notification) {
                // The error has left it unknown which file the system call syncs. Queue the system call anyway, so that
                // sync faults still apply to it.
                let (call, since) = (call.clone(), Instant::now());
                self.pending.push_back(PendingSync { call, effects: Vec::new(), path: ".".into(), since });
            } else {
                call.answer(Answer::Continue);
            }
        }
    }

    fn admit(&mut self, call: &Call) -> io::Result<()> {
        let effects = disk::effects(&call.notification)?;
        let mut synced = None;
        for effect in &effects {
            if let Some(errno) = self.refusal(effect)? {
                call.answer(Answer::Error(errno));
                return Ok(());
            }
            synced = synced.or(self.synced_path(effect)?);
        }
        match synced {
            Some(path) => {
                self.pending.push_back(PendingSync { call: call.clone(), effects, path, since: Instant::now() })
            }
            None => self.complete(call, &effects, Answer::Continue),
        }
        Ok(())
    }

    fn refusal(&mut self, effect: &Effect) -> io::Result<Option<Errno>> {
        Ok(match effect {
            Effect::Allocate(inode) if self.faults.is_full() => self.image.locate(inode)?.map(|_| {
                self.faults.refused_write();
                Errno::NOSPC
            }),
            Effect::SetUpRing => {
                self.faults.remark(
                    Remark::Ring,
                    "io_uring is refused (ENOSYS): the simulated disk could not see \
                    syncs that are made through io_uring",
                );
                Some(Errno::NOSYS)
            }
            _ => None,
        })
    }

    /// Returns the relative path that the effect syncs, or `None` if it syncs nothing on this disk.
    fn synced_path(&mut self, effect: &Effect) -> io::Result<Option<PathBuf>> {
        match effect {
            Effect::SyncAll => Ok(Some(".".into())),
            Effect::SyncMapped(number) => self.image.find(*number)?.map_or(Ok(None), |file| self.image.locate(&file)),
            Effect::Sync(inode) => {
                let path = self.image.locate(inode)?;
                if path.is_none() && inode.kind.is_file() {
                    let outside = inode.path()?;
                    let text = format!("syncs {outside:?} outside its directory, where no disk fault applies");
                    self.synced_outside.get_or_insert(outside);
                    self.faults.remark(Remark::SyncOutside, &text);
                }
                Ok(path)
            }
            _ => Ok(None),
        }
    }

    fn complete(&mut self, call: &Call, effects: &[Effect], answer: Answer) {
        if self.problem.is_none()
            && call.is_waiting()
            && let Err(error) = effects.iter().try_for_each(|effect| self.apply(call, effect))
        {
            self.fail(error);
        }
        // This does nothing if `apply` has already answered the system call, which happens when `apply` creates a file
        // for the peer.
        call.answer(answer);
    }

    fn apply(&mut self, call: &Call, effect: &Effect) -> io::Result<()> {
        match effect {
            Effect::Sync(inode) => self.image.sync(inode),
            Effect::SyncMapped(number) => self.image.sync_mapped(*number),
            Effect::SyncAll => self.image.sync_all(),
            Effect::WriteThrough(file) => self.write_through(file),
            Effect::CreateWriteThrough(creation) if self.image.locate(&creation.directory)?.is_some() => {
                creation.perform(&call.listener, &call.notification)?.map_or(Ok(()), |file| self.write_through(&file))
            }
            Effect::CreateWriteThrough(creation) => {
                *self.image.created_elsewhere.entry(creation.path()?).or_default() += 1;
                Ok(())
            }
            Effect::Allocate(_) | Effect::SetUpRing => Ok(()),
        }
    }

    fn write_through(&mut self, file: &Inode) -> io::Result<()> {
        if let Some(path) = self.image.locate(file)? {
            let text =
                format!("writes {path:?} synchronously: the file cannot lose data, and `O_SYNC` bypasses sync faults");
            self.faults.remark(Remark::WriteThrough, &text);
            self.image.exempt.insert(path);
        }
        self.image.write_through(file)
    }

    pub(super) fn fail(&mut self, error: io::Error) {
        self.faults.remark(Remark::LostTrack, &format!("the simulated disk cannot track the node's syncs: {error}"));
        self.problem.get_or_insert(error);
    }

    /// Fails if an earlier error has left the disk unable to tell what the peer has synced.
    pub(super) fn check(&self) -> io::Result<()> {
        let Some(problem) = &self.problem else { return Ok(()) };
        Err(io::Error::other(format!("the simulated disk cannot tell what the node has synced: {problem}")))
    }

    pub(super) fn process_ended(&mut self) {
        self.pending.clear();
        self.watchers.clear();
        self.faults.end_hold();
        if let Err(error) = self.image.process_ended() {
            self.fail(error);
        }
    }

    pub(super) fn lose_power(&mut self) -> io::Result<PowerLoss> {
        self.check()?;
        self.image.adopt_changes()?;
        let mut loss = restore(&self.image)?;
        loss.exempt.extend(self.image.exempt.iter().cloned());
        loss.has_synced = self.has_synced || !loss.exempt.is_empty();
        self.faults.lost_power(&loss, self.synced_outside.take());
        // Reset the image, so that the next start treats the whole directory as synced.
        self.image = Image::empty(&self.image.names.path)?;
        Ok(loss)
    }
}
