//! Locks that are shared between processes, and released when their holder exits.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;

use rustix::fs::{CWD, Mode, mkfifoat};
use rustix::io::Errno;

/// The interval at which a waiting process retries a lock, even if no event has reported its release.
pub(crate) const LOCK_RETRY: Duration = Duration::from_secs(1);

/// Opens a lock file for `flock`, and creates it if it is missing.
///
/// A lock is a fifo. Its holder opens it for reading and writing, and takes a `flock` on it. A waiter opens it for
/// reading, tries the lock, and then polls for the hang-up that the kernel reports when the last writer closes the
/// fifo. A plain file has no such event, and a blocking `flock` waits for one file only and cannot be cancelled.
///
/// A waiter never misses a release. The holder unlocks before it closes the fifo, and the kernel does the same for a
/// killed process. A waiter is itself a writer while it tries the lock. If the attempt fails, another process still
/// holds the lock or will close the fifo later.
///
/// A child that a test has forked keeps the fifo open without holding the lock, so a waiter also retries periodically.
pub(crate) fn open_lock(path: &Path, access: &mut OpenOptions) -> io::Result<File> {
    let options = access.custom_flags(libc::O_NONBLOCK | libc::O_NOFOLLOW);
    let fifo = loop {
        match options.open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => match mkfifoat(CWD, path, Mode::RUSR | Mode::WUSR)
            {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(error) => return Err(error.into()),
            },
            opened => break opened?,
        }
    };
    if fifo.metadata()?.file_type().is_fifo() { Ok(fifo) } else { Err(io::Error::other("it is not a fifo")) }
}
