//! A file lock for one database of an existing server, which its test holds during the lease.
//!
//! The kernel keeps the lock while the test is paused and while the server restarts, and releases
//! it when the test's process ends. So it tells the runs on one machine what Redis cannot: whether
//! a test without a connection is alive. The file is never removed, because a marker names it.

use std::fmt;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;

use rustix::fs::{FlockOperation, Mode, OFlags, flock, open};
use rustix::io::Errno;
use rustix::process::geteuid;
use rustix::system::uname;

/// Identifies a lock file on all machines. A new file at the same path has another id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LockId(pub(super) u64);

impl fmt::Display for LockId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The result of an attempt to take the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockState {
    Acquired(LockId),
    /// Another test on this machine uses the database. For [`LockPurpose::Lease`], it may also be
    /// examining it.
    Busy,
    /// This machine has no place for the file. The lease then relies on the server alone.
    Unavailable,
}

impl LockState {
    pub(super) fn acquired_id(self) -> Option<LockId> {
        match self {
            Self::Acquired(id) => Some(id),
            Self::Busy | Self::Unavailable => None,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) enum LockPurpose {
    Lease,
    /// Only finds out whether a test has the database. Several searches can do that at once, so
    /// they do not take each other for its test.
    Examine,
}

/// Holds the lock until it is dropped, if its state is [`LockState::Acquired`].
pub(super) struct LocalLock {
    file: Option<File>,
    pub(super) state: LockState,
}

impl LocalLock {
    pub(super) fn try_acquire(server: SocketAddr, number: u16, purpose: LockPurpose) -> Self {
        let Some((file, id)) = open_lock_file(server, number) else {
            return Self {
                file: None,
                state: LockState::Unavailable,
            };
        };
        let operation = match purpose {
            LockPurpose::Lease => FlockOperation::NonBlockingLockExclusive,
            LockPurpose::Examine => FlockOperation::NonBlockingLockShared,
        };
        let state = match flock(&file, operation) {
            Ok(()) => LockState::Acquired(id),
            Err(Errno::WOULDBLOCK) => LockState::Busy,
            Err(_) => LockState::Unavailable,
        };
        Self {
            file: Some(file),
            state,
        }
    }
}

impl Drop for LocalLock {
    fn drop(&mut self) {
        if let Some(file) = &self.file {
            // A child that another thread is spawning has a copy of the descriptor. After an error,
            // the lock ends with that copy.
            let _ = flock(file, FlockOperation::Unlock);
        }
    }
}

/// Returns `None` if the file cannot be opened, or belongs to another user.
fn open_lock_file(server: SocketAddr, number: u16) -> Option<(File, LockId)> {
    let user = geteuid().as_raw();
    let name = format!(
        "peer-redis-{user}-{}-{}-{number}.lock",
        server.ip(),
        server.port()
    );
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mode = Mode::RUSR | Mode::WUSR;
    let file = File::from(open(std::env::temp_dir().join(name), flags, mode).ok()?);
    let metadata = file.metadata().ok()?;
    if metadata.uid() != user {
        return None;
    }

    // Nothing writes to the file, so its time is that of its creation. The copy in another
    // container or machine has that time, too, but another host name, device or inode.
    let mut hasher = DefaultHasher::new();
    uname().nodename().hash(&mut hasher);
    (metadata.dev(), metadata.ino()).hash(&mut hasher);
    metadata.modified().ok()?.hash(&mut hasher);
    Some((file, LockId(hasher.finish())))
}
