//! Locks that processes share. A process can wait for any of several.

use std::fs::{File, OpenOptions};
use std::io::{self, PipeReader, PipeWriter};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::os;
use crate::util::name;

#[derive(Debug)]
pub(super) struct Lock(File);

impl Lock {
    pub(super) fn try_take(path: &Path) -> io::Result<Option<Self>> {
        let file = open(path, File::options().read(true).write(true))?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(io::Error::from) {
            Ok(()) => Ok(Some(Self(file))),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(failed("lock", path, &error)),
        }
    }
}

#[cfg(test)]
impl std::os::fd::AsFd for Lock {
    fn as_fd(&self) -> std::os::fd::BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing alone does not unlock while a child between its fork and its exec has a copy of the descriptor.
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

/// Ends all waits for locks, from any thread.
#[derive(Debug)]
pub(super) struct Cancel {
    is_cancelled: AtomicBool,
    /// Readable once the waits are cancelled.
    event: PipeReader,
    trigger: PipeWriter,
}

impl Cancel {
    pub(super) fn new() -> io::Result<Self> {
        let (event, trigger) = io::pipe()?;
        Ok(Self { is_cancelled: AtomicBool::new(false), event, trigger })
    }

    pub(super) fn cancel(&self) {
        if !self.is_cancelled.swap(true, Ordering::SeqCst) {
            // The pipe is empty, and has a reader.
            let _ = rustix::io::write(&self.trigger, &[0]);
        }
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::SeqCst)
    }
}

/// Takes `count` of these locks, and waits for those that others hold. `None` if the wait is cancelled.
///
/// `patience` runs before each wait, and returns the limit of that wait.
pub(super) fn take<P: AsRef<Path>>(
    paths: &[P],
    count: usize,
    cancel: &Cancel,
    patience: &mut dyn FnMut() -> Duration,
) -> io::Result<Option<Vec<Lock>>> {
    let mut locks = Vec::new();
    let mut watched = Vec::new();
    let mut candidates: Vec<&Path> = paths.iter().map(P::as_ref).collect();
    loop {
        if cancel.is_cancelled() {
            return Ok(None);
        }
        for path in candidates {
            if locks.len() < count {
                // The file is opened before the attempt, so that a release between the two still causes a hang-up.
                let reader = open(path, File::options().read(true))?;
                match Lock::try_take(path)? {
                    Some(lock) => locks.push(lock),
                    None => watched.push((path, reader)),
                }
            }
        }
        if locks.len() == count {
            return Ok(Some(locks));
        }
        candidates = wait(&mut watched, cancel, patience().min(os::LOCK_RETRY))?;
    }
}

/// Waits until some locks may be free, or for `limit`. Returns their paths, and stops watching them.
fn wait<'a>(watched: &mut Vec<(&'a Path, File)>, cancel: &Cancel, limit: Duration) -> io::Result<Vec<&'a Path>> {
    let mut polls = vec![PollFd::new(&cancel.event, PollFlags::IN)];
    // A hang-up is reported without being asked for.
    polls.extend(watched.iter().map(|(_, reader)| PollFd::new(reader, PollFlags::empty())));
    // A duration too long for `Timespec` means no limit.
    let is_late = match poll(&mut polls, Timespec::try_from(limit).ok().as_ref()) {
        Ok(ready) => ready == 0,
        Err(Errno::INTR) => false,
        Err(error) => return Err(error.into()),
    };
    let is_ready = polls.iter().skip(1).map(|poll| is_late || !poll.revents().is_empty());
    let mut is_ready = is_ready.collect::<Vec<_>>().into_iter();
    let ready = watched.extract_if(.., |_| is_ready.next() == Some(true));
    Ok(ready.map(|(path, _)| path).collect())
}

fn open(path: &Path, access: &mut OpenOptions) -> io::Result<File> {
    os::open_lock(path, access).map_err(|error| failed("open", path, &error))
}

fn failed(verb: &str, path: &Path, error: &io::Error) -> io::Error {
    let remedy = if name::is_short(error) {
        "raise `ulimit -n`, or lower PEER_JOBS"
    } else {
        "remove its directory while no test runs"
    };
    io::Error::other(format!("cannot {verb} `{}`: {error}; {remedy}", path.display()))
}
