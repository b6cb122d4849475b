//! The lead: the right to read the control connection.
//!
//! The leader releases the lead before it runs a call. Followers sleep in an epoll set, which watches the connection only
//! while the lead is free. So a follower wakes only if a message arrives during a call, and a short call wakes no thread.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::sync::MutexGuard;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::event::{EventfdFlags, eventfd};

use super::descriptors::set_aside;
use crate::protocol::link::blocking::Incoming;
use crate::util::mutex::{Condvar, Mutex};

/// In a node that can start no more threads: until a thread that has just replied is free for the next call.
const THREAD_RETURN: Duration = Duration::from_millis(50);

/// The most threads that wait for the lead. Further ones end.
const FOLLOWERS: usize = 8;
/// Every event means the same: the lead may be free.
const EVENT: EventData = EventData::new_u64(0);

pub(super) type Leader<'a> = MutexGuard<'a, Incoming>;

pub(super) struct Lead {
    incoming: Mutex<Incoming>,
    epoll: OwnedFd,
    /// A copy of the descriptor in `incoming`, for threads that do not lead.
    connection: OwnedFd,
    is_watched: AtomicBool,
    /// Each write wakes a follower.
    wake: OwnedFd,
    /// Whether a follower is about to wake. So a burst of calls needs only one write.
    is_waking: AtomicBool,
    /// How many threads wait for the lead.
    followers: Mutex<usize>,
    joined: Condvar,
}

impl Lead {
    /// The first follower gets the lead.
    pub(super) fn new(incoming: Incoming) -> io::Result<Self> {
        let (epoll, connection) = (set_aside(epoll::create(CreateFlags::CLOEXEC)?)?, set_aside(&incoming.fd)?);
        let wake = set_aside(eventfd(1, EventfdFlags::CLOEXEC)?)?;
        epoll::add(&epoll, &wake, EVENT, EventFlags::IN | EventFlags::ET)?;
        epoll::add(&epoll, &connection, EVENT, EventFlags::ONESHOT)?;
        let (is_watched, is_waking, followers, joined) = Default::default();
        Ok(Self { incoming: Mutex::new(incoming), epoll, connection, is_watched, wake, is_waking, followers, joined })
    }

    /// Counts a thread as a follower, which must then call [`wait`](Self::wait). Returns false if there are enough.
    pub(super) fn join(&self) -> bool {
        let mut followers = self.followers.lock();
        if *followers >= FOLLOWERS {
            return false;
        }
        *followers += 1;
        if *followers == 1 {
            self.joined.notify_one();
        }
        true
    }

    /// Undoes [`join`](Self::join).
    pub(super) fn leave(&self) {
        *self.followers.lock() -= 1;
    }

    pub(super) fn has_follower(&self) -> bool {
        *self.followers.lock() > 0
    }

    /// Whether there is a follower. Gives a thread that has just replied a moment to join.
    pub(super) fn has_follower_soon(&self) -> bool {
        self.joined.wait_while_for(self.followers.lock(), THREAD_RETURN, |followers| *followers == 0)
    }

    /// Waits until the connection needs a leader, and makes this follower the leader.
    pub(super) fn wait(&self) -> Leader<'_> {
        loop {
            // Fails if a signal interrupts it. An early wake-up does no harm.
            let _ = epoll::wait(&self.epoll, &mut [MaybeUninit::uninit()], None);
            self.is_waking.swap(false, Ordering::AcqRel);
            if let Some(leader) = self.take() {
                self.leave();
                return leader;
            }
        }
    }

    /// Takes the lead if it is free.
    pub(super) fn take(&self) -> Option<Leader<'_>> {
        let leader = self.incoming.try_lock()?;
        if self.is_watched.swap(false, Ordering::Relaxed) {
            self.watch(EventFlags::empty());
        }
        Some(leader)
    }

    /// Frees the lead. A follower takes it when bytes arrive, or when the connection ends.
    pub(super) fn release(&self, leader: Leader<'_>) {
        // First: a follower that wakes and finds a leader sleeps again.
        drop(leader);
        self.watch(EventFlags::IN);
        self.is_watched.store(true, Ordering::Relaxed);
    }

    /// Frees the lead, and wakes a follower.
    pub(super) fn pass(&self, leader: Leader<'_>) {
        drop(leader);
        if !self.is_waking.swap(true, Ordering::AcqRel) {
            // The counter has room for 2^64 writes.
            let _ = rustix::io::write(&self.wake, &1_u64.to_ne_bytes());
        }
    }

    fn watch(&self, events: EventFlags) {
        // A change of a registered descriptor allocates nothing, and cannot fail.
        let _ = epoll::modify(&self.epoll, &self.connection, EVENT, events | EventFlags::ONESHOT);
    }
}
