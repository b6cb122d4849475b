//! Collects a number of locks from a list of paths. Each lock is a lease of its path.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peer_base::util::shortage::Shortage;

use crate::os;
use crate::os::lease::{self, FileLease, LeaseAttempt, LeaseWaitCanceller, LeaseWatch};
use crate::os::reached_limit;

#[derive(Debug)]
pub(super) struct HeldLock {
    pub(super) path: PathBuf,
    pub(super) lease: FileLease,
}

/// Returns `None` if the lock is already held.
pub(super) fn try_acquire(path: &Path) -> io::Result<Option<FileLease>> {
    open(path, LeaseAttempt::open)?
        .try_acquire()
        .map_err(|error| lock_error("lock", path, &error))
}

/// Acquires `count` of the locks at `paths`, waiting for other holders to release them if
/// necessary. Returns `None` if the wait is cancelled.
///
/// `before_wait` is called before each wait, and returns the time limit for that wait.
pub(super) fn acquire<P: AsRef<Path>>(
    paths: &[P],
    count: usize,
    canceller: &LeaseWaitCanceller,
    before_wait: &mut dyn FnMut() -> Duration,
) -> io::Result<Option<Vec<HeldLock>>> {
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
            let watch = open(path, LeaseWatch::open)?;
            match try_acquire(path)? {
                Some(lease) => locks.push(HeldLock {
                    path: path.to_owned(),
                    lease,
                }),
                None => watched.push(WatchedLock { path, watch }),
            }
        }
        if locks.len() == count {
            return Ok(Some(locks));
        }

        candidates = wait_for_release(&mut watched, canceller, before_wait())?;
    }
}

/// A lock that has another holder.
struct WatchedLock<'a> {
    path: &'a Path,
    watch: LeaseWatch,
}

/// Waits until some locks may have become free, or until `limit` has elapsed. Returns the paths of
/// the locks to retry, and removes them from `watched`.
fn wait_for_release<'a>(
    watched: &mut Vec<WatchedLock<'a>>,
    canceller: &LeaseWaitCanceller,
    limit: Duration,
) -> io::Result<Vec<&'a Path>> {
    let watches = watched.iter().map(|lock| &lock.watch);
    let may_be_free = lease::wait_for_release(watches, canceller, limit)?;

    let mut to_retry = Vec::new();
    for (lock, may_be_free) in std::mem::take(watched).into_iter().zip(may_be_free) {
        if may_be_free {
            to_retry.push(lock.path);
        } else {
            watched.push(lock);
        }
    }
    Ok(to_retry)
}

/// Opens a lock file. Each lock needs a descriptor, so this first makes room for more of them.
fn open<T>(path: &Path, open_file: fn(&Path) -> io::Result<T>) -> io::Result<T> {
    os::open_files::raise_if_needed();
    open_file(path).map_err(|error| lock_error("open", path, &error))
}

fn lock_error(verb: &str, path: &Path, error: &io::Error) -> io::Error {
    let remedy = match Shortage::of(error) {
        Some(shortage) if reached_limit::is_out_of_descriptors(error) => {
            format!("{}, or lower PEER_JOBS", shortage.limit)
        }
        _ => "remove this file's directory while no test is running".to_owned(),
    };
    io::Error::other(format!(
        "cannot {verb} `{}`: {error}; {remedy}",
        path.display()
    ))
}
