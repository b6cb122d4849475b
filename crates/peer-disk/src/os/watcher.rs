//! Reports which names have changed in a set of directories.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};
use rustix::io::Errno;

use super::inode::{Inode, InodeId};

/// The maximum number of changes that one call reads, so that a busy node cannot keep the call from
/// returning.
const MOST: usize = 1 << 16;

pub(crate) struct NameWatcher {
    inotify: OwnedFd,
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
        self.directories.insert(
            inotify::add_watch(&self.inotify, directory.link(), events)?,
            directory.id,
        );
        Ok(())
    }

    /// Returns the directory and the name of each change since the last call. Fails if there were
    /// too many.
    pub(crate) fn changes(&mut self) -> io::Result<Vec<(InodeId, OsString)>> {
        let (mut buffer, mut changes) = ([MaybeUninit::uninit(); 4096], Vec::new());
        let mut reader = Reader::new(&self.inotify, &mut buffer);
        loop {
            let event = match reader.next() {
                Err(Errno::AGAIN) => return Ok(changes),
                event => event?,
            };
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) || changes.len() == MOST {
                return Err(Errno::OVERFLOW.into());
            }
            if event.events().contains(ReadFlags::IGNORED) {
                self.directories.remove(&event.wd());
            }
            let name = event
                .file_name()
                .map(|name| OsStr::from_bytes(name.to_bytes()).to_owned());
            changes.extend(self.directories.get(&event.wd()).copied().zip(name));
        }
    }
}
