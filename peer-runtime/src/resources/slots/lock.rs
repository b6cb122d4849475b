//! File locks that are shared between processes. A process can wait until any one of several locks
//! becomes free.

use std::fs::{File, OpenOptions};
use std::io::{self, PipeReader, PipeWriter};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use peer_base::util::name;
use peer_base::util::shortage::Shortage;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::os;
use crate::util::locked_file::LockedFile;

#[derive(Debug)]
pub(super) struct SlotLock {
    _guard: LockedFile,
}

impl SlotLock {
    /// Returns `None` if the lock is already held.
    pub(super) fn try_acquire(path: &Path) -> io::Result<Option<Self>> {
        let file = open(path, File::options().read(true).write(true))?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(io::Error::from) {
            Ok(()) => Ok(Some(Self {
                _guard: LockedFile { file },
            })),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(lock_error("lock", path, &error)),
        }
    }
}

#[cfg(test)]
impl std::os::fd::AsFd for SlotLock {
    fn as_fd(&self) -> std::os::fd::BorrowedFd<'_> {
        self._guard.file.as_fd()
    }
}

/// Cancels all waits for locks. It can be triggered from any thread.
#[derive(Debug)]
pub(super) struct LockWaitCanceller {
    is_cancelled: AtomicBool,
    /// Readable once the waits are cancelled.
    cancel_reader: PipeReader,
    cancel_writer: PipeWriter,
}

impl LockWaitCanceller {
    pub(super) fn new() -> io::Result<Self> {
        let (cancel_reader, cancel_writer) = io::pipe()?;
        Ok(Self {
            is_cancelled: AtomicBool::new(false),
            cancel_reader,
            cancel_writer,
        })
    }

    /// Ends all current and future waits. Nothing reads the pipe, so one byte wakes every waiter.
    pub(super) fn cancel(&self) {
        let was_cancelled = self.is_cancelled.swap(true, Ordering::SeqCst);
        if !was_cancelled {
            // This write cannot block or fail, because the pipe is empty and its read end is open.
            let _ = rustix::io::write(&self.cancel_writer, &[0]);
        }
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::SeqCst)
    }
}

/// Acquires `count` of the locks at `paths`, waiting for other holders to release them if
/// necessary. Returns `None` if the wait is cancelled.
///
/// `before_wait` is called before each wait, and returns the time limit for that wait.
pub(super) fn acquire<P: AsRef<Path>>(
    paths: &[P],
    count: usize,
    canceller: &LockWaitCanceller,
    before_wait: &mut dyn FnMut() -> Duration,
) -> io::Result<Option<Vec<SlotLock>>> {
    let mut locks = Vec::new();
    let mut watched = Vec::new();
    let mut candidates: Vec<&Path> = paths.iter().map(P::as_ref).collect();

    loop {
        if canceller.is_cancelled() {
            return Ok(None);
        }

        for path in candidates {
            if locks.len() == count {
                break;
            }
            // Open the reader before trying to lock, so that a release right after the failed
            // attempt still causes a hang-up event on the reader.
            let reader = open(path, File::options().read(true))?;
            match SlotLock::try_acquire(path)? {
                Some(lock) => locks.push(lock),
                None => watched.push(WatchedLock { path, reader }),
            }
        }
        if locks.len() == count {
            return Ok(Some(locks));
        }

        let limit = before_wait().min(os::LOCK_RETRY_INTERVAL);
        candidates = wait_for_release(&mut watched, canceller, limit)?;
    }
}

/// A lock that has another holder.
struct WatchedLock<'a> {
    path: &'a Path,
    /// With the Linux back end, this gets a hang-up event when the lock is released.
    reader: File,
}

/// Waits until some locks may have become free, or until `limit` has elapsed. Returns the paths of
/// the locks to retry, and removes them from `watched`.
fn wait_for_release<'a>(
    watched: &mut Vec<WatchedLock<'a>>,
    canceller: &LockWaitCanceller,
    limit: Duration,
) -> io::Result<Vec<&'a Path>> {
    let mut poll_fds = vec![PollFd::new(&canceller.cancel_reader, PollFlags::IN)];
    for lock in watched.iter() {
        // No flags are needed, because `poll` always reports a hang-up.
        poll_fds.push(PollFd::new(&lock.reader, PollFlags::empty()));
    }

    // A duration too long for `Timespec` means no limit.
    let timeout = Timespec::try_from(limit).ok();
    let has_timed_out = match poll(&mut poll_fds, timeout.as_ref()) {
        Ok(ready_count) => ready_count == 0,
        Err(Errno::INTR) => false,
        Err(error) => return Err(error.into()),
    };
    let lock_events: Vec<PollFlags> = poll_fds[1..].iter().map(PollFd::revents).collect();

    let mut to_retry = Vec::new();
    for (lock, events) in std::mem::take(watched).into_iter().zip(lock_events) {
        if has_timed_out || !events.is_empty() {
            to_retry.push(lock.path);
        } else {
            watched.push(lock);
        }
    }
    Ok(to_retry)
}

/// Opens a lock file. Each lock needs a descriptor, so this first makes room for more of them.
fn open(path: &Path, access: &mut OpenOptions) -> io::Result<File> {
    os::open_files::raise_if_needed();
    os::open_lock(path, access).map_err(|error| lock_error("open", path, &error))
}

fn lock_error(verb: &str, path: &Path, error: &io::Error) -> io::Error {
    let remedy = match Shortage::of(error) {
        Some(shortage) if name::is_out_of_descriptors(error) => {
            format!("{}, or lower PEER_JOBS", shortage.limit)
        }
        _ => "remove this file's directory while no test is running".to_owned(),
    };
    io::Error::other(format!(
        "cannot {verb} `{}`: {error}; {remedy}",
        path.display()
    ))
}
