//! Locks that processes share. A process can wait for any of several.
//!
//! A lock is a fifo. Its holder opens it for reading and writing, and takes a `flock` on it. A waiter opens it for
//! reading, tries the lock, and then polls for the hang-up that the kernel reports when the last writer closes the
//! fifo. A plain file has no such event, and a blocking `flock` waits for one file only and cannot be cancelled.
//!
//! No release is missed. The holder unlocks before it closes, and the kernel does the same for a killed process. A
//! waiter that tries is a writer for a moment: if it fails, another process holds the lock or closes the fifo later.
//! A child that a test has forked keeps the fifo open without the lock, so a waiter also tries again from time to time.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::fs::{CWD, FlockOperation, Mode, flock, mkfifoat};
use rustix::io::Errno;

use crate::util::name;

/// Until a process that waits for slots tries them again, although no event has said that they are free.
const TRY_AGAIN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Lock(File);

impl Lock {
    pub(super) fn try_take(path: &Path) -> io::Result<Option<Self>> {
        let fifo = open(path, File::options().read(true).write(true))?;
        match flock(&fifo, FlockOperation::NonBlockingLockExclusive).map_err(io::Error::from) {
            Ok(()) => Ok(Some(Self(fifo))),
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
    event: OwnedFd,
}

impl Cancel {
    pub(super) fn new() -> io::Result<Self> {
        let event = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        Ok(Self { is_cancelled: AtomicBool::new(false), event })
    }

    pub(super) fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::SeqCst);
        // Fails only when the counter is full, and then it is readable anyway.
        let _ = rustix::io::write(&self.event, &1u64.to_ne_bytes());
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
        candidates = wait(&mut watched, cancel, patience().min(TRY_AGAIN))?;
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

/// Opens a fifo without waiting for its other end, and makes it if it is missing.
fn open(path: &Path, access: &mut OpenOptions) -> io::Result<File> {
    let options = access.custom_flags(libc::O_NONBLOCK | libc::O_NOFOLLOW);
    let fifo = loop {
        match options.open(path) {
            Ok(fifo) => break fifo,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                match mkfifoat(CWD, path, Mode::RUSR | Mode::WUSR).map_err(io::Error::from) {
                    Ok(()) => {}
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                    Err(error) => return Err(failed("make", path, &error)),
                }
            }
            Err(error) => return Err(failed("open", path, &error)),
        }
    };
    if fifo.metadata()?.file_type().is_fifo() {
        Ok(fifo)
    } else {
        Err(io::Error::other(format!("`{}` is not a fifo: remove it", path.display())))
    }
}

fn failed(verb: &str, path: &Path, error: &io::Error) -> io::Error {
    let remedy = if name::is_short(error) {
        "raise `ulimit -n`, or lower PEER_JOBS"
    } else {
        "remove its directory while no test runs"
    };
    io::Error::other(format!("cannot {verb} `{}`: {error}; {remedy}", path.display()))
}
