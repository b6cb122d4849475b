//! The controller thread of a disk. It answers the peer's suspended system calls and executes the
//! test's requests.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use peer_inspect::BlockedStack;
use peer_report::facts::disk::loss::PowerLoss;
use peer_report::facts::disk::sync_fault::SyncFault;
use peer_seccomp::Answer;
use rustix::io::Errno;
use tokio::sync::oneshot;

use super::capture;
use super::faults::{Faults, SimulationLimit};
use super::followers::Followers;
use super::image::Image;
use super::journal::Ticket;
use super::queue::{Call, PendingSync, Queue};
use super::recorder::{LATENCY, Recorder};
use super::restore::restore;
use crate::crash::{Recording, SyncCall};
use crate::event::{Event, Moment};
use crate::os::{self, Created, Creation, Effect, Inode};

pub(super) type Job = Box<dyn FnOnce(&mut Controller) + Send>;

pub(super) struct Controller {
    pub(super) image: Image,
    pub(super) faults: Faults,
    pending: Queue,
    pub(super) recorder: Option<Recorder>,
    /// The callers that wait until `SyncFault::Hold` blocks a sync. Each receives the path of that
    /// sync.
    pub(super) watchers: Vec<oneshot::Sender<PathBuf>>,
    /// The callers that each wait to complete one held sync.
    pub(super) steps: VecDeque<oneshot::Sender<PathBuf>>,
    pub(super) followers: Followers,
    /// The completed syncs that a follower holds.
    unanswered: Vec<(Call, Answer)>,
    /// The first error after which the image may be missing synced data. Once this is set, the peer
    /// keeps running, but any request for a power loss fails.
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
            pending: Queue::default(),
            recorder: None,
            steps: VecDeque::new(),
            watchers: Vec::new(),
            followers: Followers::default(),
            unanswered: Vec::new(),
            problem: None,
            synced_outside: None,
            has_synced: false,
        }
    }

    pub(super) fn run(mut self, jobs: &Receiver<Job>) {
        loop {
            let idle = self.advance().min(self.answer_held());
            let is_stalled = self.pending.oldest().is_some() && self.faults.sync().is_some();
            self.faults
                .switches
                .is_stalled
                .store(is_stalled, Ordering::Relaxed);
            match jobs.recv_timeout(idle) {
                Ok(job) => job(&mut self),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Answers the pending syncs that no fault delays or blocks any longer. Returns the time until
    /// the next delayed sync is due.
    fn advance(&mut self) -> Duration {
        let fault = self.faults.sync();
        if self.pending.oldest().is_some() {
            self.has_synced = true;
            self.faults.report(Event::MetSync);
        }
        if fault != Some(SyncFault::Hold) {
            self.watchers.clear();
            self.steps.clear();
        }
        match fault {
            Some(SyncFault::Hold) => self.serve_hold(),
            Some(SyncFault::Fail) => self.fail_syncs(false),
            Some(SyncFault::DropPages) => self.fail_syncs(true),
            Some(SyncFault::Delay(delay)) => return self.complete_after(delay),
            None => {
                return self.complete_after(if self.recorder.is_some() {
                    LATENCY
                } else {
                    Duration::ZERO
                });
            }
        }
        Duration::MAX
    }

    /// Answers the completed syncs once no follower holds them. Returns the time until it has to
    /// look again.
    fn answer_held(&mut self) -> Duration {
        let left = self.followers.held_for();
        if !left.is_zero() {
            return left;
        }
        self.unanswered
            .drain(..)
            .for_each(|(call, answer)| _ = self.pending.answer(&call, answer));
        Duration::MAX
    }

    /// Serves the callers that wait for a held sync. Sending fails if a caller has stopped waiting,
    /// which is harmless.
    fn serve_hold(&mut self) {
        self.steps.retain(|step| {
            !step.is_closed() && !self.faults.switches.is_off.load(Ordering::Acquire)
        });
        while let Some(path) = self.pending.oldest().map(|sync| sync.path.clone()) {
            self.watchers
                .drain(..)
                .for_each(|watcher| drop(watcher.send(path.clone())));
            let Some(step) = self.steps.pop_front() else {
                return;
            };
            if self.complete_oldest() {
                drop(step.send(path))
            } else {
                self.steps.push_front(step)
            }
        }
    }

    /// Completes the syncs that have waited for `delay`. Returns the time until the next one has.
    fn complete_after(&mut self, delay: Duration) -> Duration {
        while let Some(left) = self
            .pending
            .oldest()
            .map(|sync| delay.saturating_sub(sync.since.elapsed()))
        {
            let left = left.max(self.followers.held_for());
            if !left.is_zero() {
                return left;
            }
            self.complete_oldest();
        }
        Duration::MAX
    }

    /// Returns whether the caller of the sync was still waiting.
    fn complete_oldest(&mut self) -> bool {
        let Some(sync) = self.pending.pop() else {
            return false;
        };
        // The sync of a killed process has no effect, unless a later sync builds on its changes.
        if self.pending.oldest().is_none() && !sync.call.is_waiting() {
            self.fail_syncs(false);
            return false;
        }
        self.record(&sync);
        self.image.journal.complete(sync.ticket);
        self.apply_all(&sync.call, &sync.effects);
        self.followers.tell(&sync.path, Moment::After);
        // The image records this sync, so skip the slow sync of the real disk.
        let is_done = self.problem.is_none() && os::is_plain_sync(&sync.call.notification);
        let answer = if is_done {
            Answer::Value(0)
        } else {
            Answer::Continue
        };
        if self.followers.held_for().is_zero() {
            return self.pending.answer(&sync.call, answer);
        }
        self.unanswered.push((sync.call.clone(), answer));
        sync.call.is_waiting()
    }

    fn fail_syncs(&mut self, drops_pages: bool) {
        let syncs = Vec::from_iter(std::iter::from_fn(|| self.pending.pop()));
        syncs.iter().for_each(|sync| self.record(sync));
        if let Err(error) = self
            .image
            .abort(drops_pages)
            .and_then(|()| self.warn_of_spared_pages())
        {
            self.fail(error);
        }
        if drops_pages && self.image.contents.misses_rewrites() {
            let text = "a dropped page stays dropped even if the node overwrites it with the same \
                        bytes: the simulated disk sees such a write only on ext4 with Linux 6.5";
            self.faults.note_limit_once(SimulationLimit::Rewrites, text);
        }
        for sync in syncs {
            self.pending.answer(&sync.call, Answer::Error(Errno::IO));
        }
    }

    fn warn_of_spared_pages(&mut self) -> io::Result<()> {
        for file in std::mem::take(&mut self.image.contents.spared) {
            if let Some(path) = self.image.names.locate(&file)? {
                self.faults.report(Event::SparedPages(path));
            }
        }
        Ok(())
    }

    fn record(&mut self, PendingSync { call, path, .. }: &PendingSync) {
        let describe = |number| SyncCall {
            number,
            name: os::sync_name(&call.notification),
            path: path.clone(),
            stack: BlockedStack::take(call.notification.tid),
        };
        if let Some(recorder) = self
            .recorder
            .as_mut()
            .filter(|_| self.problem.is_none() && call.is_waiting())
            && let Err(error) = recorder.before_sync(&mut self.image, describe)
        {
            self.fail(error);
        }
    }

    pub(super) fn receive(&mut self, call: &Call) {
        // Ignore the error if the calling process was killed. The open files of a dead process
        // cannot be inspected. Its sync need not be recorded either, because a system call that
        // never returned promises no durability.
        if let Err(error) = self.admit(call)
            && call.is_waiting()
        {
            self.fail(error);
            if os::is_plain_sync(&call.notification) {
                // The error has left it unknown which file the system call syncs. Queue the system
                // call anyway, so that sync faults still apply to it.
                self.pending
                    .push(call, Ticket::default(), Vec::new(), ".".into());
            } else {
                call.answer(Answer::Continue);
            }
        }
    }

    fn admit(&mut self, call: &Call) -> io::Result<()> {
        let effects = os::effects(&call.notification)?;
        let mut synced = None;
        for effect in &effects {
            if let Some(errno) = self.refusal(effect)? {
                call.answer(Answer::Error(errno));
                return Ok(());
            }
            synced = synced.or(self.synced_path(effect)?);
        }
        match synced {
            Some(path) if call.is_waiting() => self.begin_sync(call, effects, path),
            _ => {
                self.apply_all(call, &effects);
                // This does nothing if `create` has answered the system call.
                call.answer(Answer::Continue);
            }
        }
        Ok(())
    }

    fn begin_sync(&mut self, call: &Call, effects: Vec<Effect>, path: PathBuf) {
        let (mut syncs, others): (Vec<_>, _) = effects.into_iter().partition(Effect::is_sync);
        syncs.retain(|_| self.problem.is_none());
        let begun = self.image.begin(|image| {
            syncs.iter().try_for_each(|effect| sync(image, effect))?;
            call.length
                .into_iter()
                .for_each(|(file, length)| image.omit_appended(file, length));
            Ok(())
        });
        let ticket = begun.map_err(|error| self.fail(error)).unwrap_or_default();
        self.followers.tell(&path, Moment::Before);
        self.pending.push(call, ticket, others, path);
    }

    fn refusal(&mut self, effect: &Effect) -> io::Result<Option<Errno>> {
        Ok(match effect {
            Effect::Allocate(inode) if self.faults.is_full() => {
                self.image.names.locate(inode)?.map(|_| {
                    self.faults.report(Event::RefusedWrite);
                    Errno::NOSPC
                })
            }
            Effect::SetUpRing => {
                self.faults.note_limit_once(
                    SimulationLimit::Ring,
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
            Effect::SyncMapped(number) => self
                .image
                .names
                .find(*number)?
                .map_or(Ok(None), |file| self.image.names.locate(&file)),
            Effect::Sync(inode) => {
                let path = self.image.names.locate(inode)?;
                if path.is_none() && inode.kind.is_file() {
                    let outside = inode.path()?;
                    let text = format!(
                        "syncs {outside:?} outside its directory, where no disk fault applies"
                    );
                    self.synced_outside.get_or_insert(outside);
                    self.faults
                        .note_limit_once(SimulationLimit::SyncOutside, &text);
                }
                Ok(path)
            }
            _ => Ok(None),
        }
    }

    fn apply_all(&mut self, call: &Call, effects: &[Effect]) {
        if self.problem.is_none()
            && call.is_waiting()
            && let Err(error) = effects
                .iter()
                .try_for_each(|effect| self.apply(call, effect))
        {
            self.fail(error);
        }
    }

    fn apply(&mut self, call: &Call, effect: &Effect) -> io::Result<()> {
        match effect {
            Effect::Sync(_) | Effect::SyncMapped(_) | Effect::SyncAll => {
                self.image.commit(|image| sync(image, effect))
            }
            Effect::SyncRange(file) => {
                self.image.range_synced.insert(file.birth);
                self.image.contents.before_writeback(file)
            }
            Effect::BypassCache(file) => {
                self.image.contents.uncached.insert(file.as_ref());
                file.iter()
                    .try_for_each(|file| self.image.contents.before_writeback(file))
            }
            Effect::Punch(file) => {
                self.image.contents.punched.insert(file.as_ref());
                Ok(())
            }
            Effect::Shift(file) => {
                self.image.contents.shift(file.id);
                self.warn_of_spared_pages()
            }
            Effect::WriteThrough(file) => self.write_through(file),
            Effect::CreateWriteThrough(creation)
                if self.image.names.locate(&creation.directory)?.is_some() =>
            {
                self.create(call, creation)
            }
            Effect::CreateWriteThrough(creation) => {
                *self
                    .image
                    .outside
                    .created
                    .entry(creation.path()?)
                    .or_default() += 1;
                Ok(())
            }
            Effect::Allocate(_) | Effect::SetUpRing => Ok(()),
        }
    }

    /// Records a file with synchronous writes before its `open` returns. Afterwards the peer may
    /// rename or remove it.
    fn create(&mut self, call: &Call, creation: &Creation) -> io::Result<()> {
        match creation.perform()? {
            Created::New(file, inode) => {
                let path = self.image.names.locate(&inode);
                let hand_over = || creation.hand_over(file, &call.listener, &call.notification);
                if self.image.create(&inode, hand_over)? {
                    self.exempt(path?);
                }
            }
            Created::Existing(file) => file.iter().try_for_each(|file| self.write_through(file))?,
            Created::Failed(errno) => _ = call.answer(Answer::Error(errno)),
        }
        Ok(())
    }

    fn write_through(&mut self, file: &Inode) -> io::Result<()> {
        let path = self.image.names.locate(file)?;
        self.exempt(path);
        self.image.commit(|image| image.write_through(file))
    }

    /// Notes that a file cannot lose data. `path` is `None` if the file has no name on this disk.
    fn exempt(&mut self, path: Option<PathBuf>) {
        if let Some(path) = path {
            let text = format!(
                "writes {path:?} synchronously: the file cannot lose data, and `O_SYNC` bypasses \
                 sync faults"
            );
            self.faults
                .note_limit_once(SimulationLimit::WriteThrough, &text);
            self.image.exempt.insert(path);
        }
    }

    pub(super) fn fail(&mut self, error: io::Error) {
        self.faults.note_limit_once(
            SimulationLimit::LostTrack,
            &format!("the simulated disk cannot track the node's syncs: {error}"),
        );
        self.problem.get_or_insert(error);
    }

    /// Fails if an earlier error has left the disk unable to tell what the peer has synced.
    pub(super) fn check(&self) -> io::Result<()> {
        let Some(problem) = &self.problem else {
            return Ok(());
        };
        Err(io::Error::other(format!(
            "the simulated disk cannot tell what the node has synced: {problem}"
        )))
    }

    pub(super) fn process_ended(&mut self) {
        self.pending = Queue::default();
        self.watchers.clear();
        self.steps.clear();
        self.faults.end_hold();
        if let Err(error) = self
            .image
            .abort(false)
            .and_then(|()| self.image.process_ended())
        {
            self.fail(error);
        }
    }

    pub(super) fn finish_recording(&mut self) -> io::Result<Recording> {
        let recorder = self
            .recorder
            .take()
            .ok_or_else(|| io::Error::other("another exploration has used the node"))?;
        self.check()?;
        self.image.adopt_changes()?;
        self.faults
            .not_tested(&self.image.exempt, self.synced_outside.clone());
        recorder.finish(&mut self.image, self.synced_outside.take())
    }

    pub(super) fn lose_power(&mut self, tear: Option<u64>) -> io::Result<PowerLoss> {
        self.check()?;
        self.image.adopt_changes()?;
        let seed = tear.or(self.faults.tear());
        let account = seed
            .map(|seed| capture::tear(&mut self.image, seed))
            .transpose()?;
        let mut loss = restore(&self.image)?;
        loss.tear =
            seed.zip(account.map(|account| (!account.is_empty()).then(|| account.to_string())));
        loss.exempt.extend(self.image.exempt.iter().cloned());
        loss.has_synced = self.has_synced || !loss.exempt.is_empty();
        self.faults.lost_power(&loss, self.synced_outside.take());
        // Reset the image, so that the next start treats the whole directory as synced.
        self.image.reset()?;
        Ok(loss)
    }
}

fn sync(image: &mut Image, effect: &Effect) -> io::Result<()> {
    match effect {
        Effect::Sync(inode) => image.sync(inode),
        Effect::SyncMapped(number) => image.sync_mapped(*number),
        Effect::SyncAll => image.sync_all(),
        _ => Ok(()),
    }
}
