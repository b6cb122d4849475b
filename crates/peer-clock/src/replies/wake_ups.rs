//! Notices the traffic of UDP and Unix sockets, for which the kernel has no counters.
//!
//! An edge-triggered epoll reports each wake-up of a socket, and does not keep the socket open. The
//! kernel wakes the writers when sent data has left a socket's buffer, and the readers when data
//! arrives. An epoll for readers alone would drop an event whose data the node has read already.
//! So one epoll is for the writers, and one is for both.

use std::collections::HashSet;
use std::io;
use std::os::fd::OwnedFd;

use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};

/// The number of events that one system call takes.
const BATCH: usize = 256;

pub(super) struct WakeUpWatch {
    writers: OwnedFd,
    readers_and_writers: OwnedFd,
}

/// The inodes of the sockets that have had traffic.
#[derive(Default)]
pub(super) struct WakeUps {
    pub(super) sent: HashSet<u64>,
    pub(super) sent_or_received: HashSet<u64>,
}

impl WakeUpWatch {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self {
            writers: epoll::create(CreateFlags::CLOEXEC)?,
            readers_and_writers: epoll::create(CreateFlags::CLOEXEC)?,
        })
    }

    /// Watches a socket until the node closes it. At first, it counts as having sent data.
    pub(super) fn add(&self, socket: &OwnedFd, inode: u64) -> io::Result<()> {
        let data = EventData::new_u64(inode);
        let output = EventFlags::ET | EventFlags::OUT;
        epoll::add(&self.writers, socket, data, output)?;
        epoll::add(
            &self.readers_and_writers,
            socket,
            data,
            output | EventFlags::IN,
        )?;
        Ok(())
    }

    /// Returns the wake-ups since the last call.
    pub(super) fn take(&self) -> WakeUps {
        // In this order, a send between the two calls cannot look like a reply.
        let sent_or_received = take_events(&self.readers_and_writers);
        let sent = take_events(&self.writers);
        WakeUps {
            sent,
            sent_or_received,
        }
    }
}

fn take_events(epoll: &OwnedFd) -> HashSet<u64> {
    let mut inodes = HashSet::new();
    loop {
        let mut events = Vec::with_capacity(BATCH);
        let no_wait = Timespec::default();
        let count = epoll::wait(epoll, spare_capacity(&mut events), Some(&no_wait)).unwrap_or(0);

        inodes.extend(events.iter().map(|event| event.data.u64()));
        if count < BATCH {
            return inodes;
        }
    }
}
