//! Reports which names have changed in a set of directories.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};
use rustix::io::Errno;

use super::inode::{EntryKey, Inode, InodeId};

/// The maximum number of changes that one call reads, so that a busy node cannot keep the call from
/// returning.
const MAX_CHANGES: usize = 1 << 16;

/// The size of the buffer for the events of one read, in bytes.
const EVENT_BUFFER_SIZE: usize = 4096;

pub(crate) struct NameWatcher {
    inotify: OwnedFd,
    /// The directory of each watch descriptor.
    directories: HashMap<i32, InodeId>,
}

impl NameWatcher {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self {
            inotify: inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?,
            directories: HashMap::new(),
        })
    }

    pub(crate) fn watch(&mut self, directory: &Inode) -> io::Result<()> {
        let events = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE;
        let watch = inotify::add_watch(&self.inotify, directory.proc_path(), events)?;
        self.directories.insert(watch, directory.id);
        Ok(())
    }

    /// Returns the entry of each change since the last call. Fails if there were too many.
    pub(crate) fn take_changes(&mut self) -> io::Result<Vec<EntryKey>> {
        let mut buffer = [MaybeUninit::uninit(); EVENT_BUFFER_SIZE];
        let mut reader = Reader::new(&self.inotify, &mut buffer);

        let mut changes = Vec::new();
        loop {
            let event = match reader.next() {
                Ok(event) => event,
                Err(Errno::AGAIN) => return Ok(changes),
                Err(errno) => return Err(errno.into()),
            };

            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) || changes.len() == MAX_CHANGES {
                return Err(Errno::OVERFLOW.into());
            }
            if event.events().contains(ReadFlags::IGNORED) {
                // The kernel has removed the watch, for example because its directory is deleted.
                self.directories.remove(&event.wd());
            }
            if let Some(&directory) = self.directories.get(&event.wd())
                && let Some(name) = event.file_name()
            {
                changes.push(EntryKey::new(directory, OsStr::from_bytes(name.to_bytes())));
            }
        }
    }
}
