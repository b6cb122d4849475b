//! Wakes one of the threads that share a connection, with epoll.

use std::io;
use std::mem::MaybeUninit;
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::event::{EventfdFlags, eventfd};

/// Every event means the same: there may be work.
const EVENT: EventData = EventData::new_u64(0);
/// Edge-triggered, so that new bytes wake one thread.
const ARRIVAL: EventFlags = EventFlags::IN.union(EventFlags::RDHUP).union(EventFlags::ET);

/// Wakes one waiting thread on request: at once, or when a connection has input.
pub(crate) struct Wakeups {
    epoll: OwnedFd,
    connection: OwnedFd,
    /// Each write wakes a thread.
    counter: OwnedFd,
}

impl Wakeups {
    /// The first wait returns at once. `copy` chooses the numbers of the descriptors that this keeps.
    pub(crate) fn new(connection: BorrowedFd<'_>, copy: fn(BorrowedFd<'_>) -> io::Result<OwnedFd>) -> io::Result<Self> {
        let (epoll, connection) = (copy(epoll::create(CreateFlags::CLOEXEC)?.as_fd())?, copy(connection)?);
        let counter = copy(eventfd(1, EventfdFlags::CLOEXEC)?.as_fd())?;
        epoll::add(&epoll, &counter, EVENT, EventFlags::IN | EventFlags::ET)?;
        epoll::add(&epoll, &connection, EVENT, EventFlags::ONESHOT)?;
        Ok(Self { epoll, connection, counter })
    }

    /// Waits for a wake-up. It may return early.
    pub(crate) fn wait(&self) {
        // Fails if a signal interrupts it.
        let _ = epoll::wait(&self.epoll, &mut [MaybeUninit::uninit()], None);
    }

    pub(crate) fn wake(&self) {
        // The counter has room for 2^64 writes.
        let _ = rustix::io::write(&self.counter, &1_u64.to_ne_bytes());
    }

    /// Wakes a thread once, when bytes arrive or the connection ends.
    pub(crate) fn wake_on_input(&self) {
        self.watch(EventFlags::IN);
    }

    /// Undoes [`wake_on_input`](Self::wake_on_input).
    pub(crate) fn ignore_input(&self) {
        self.watch(EventFlags::empty());
    }

    fn watch(&self, events: EventFlags) {
        // A change of a registered descriptor allocates nothing, and cannot fail.
        let _ = epoll::modify(&self.epoll, &self.connection, EVENT, events | EventFlags::ONESHOT);
    }
}

/// Wakes one waiting thread whenever bytes arrive on a stream. All calls take the same stream.
pub(crate) struct Arrivals(OwnedFd);

impl Arrivals {
    pub(crate) fn new(stream: &TcpStream) -> io::Result<Self> {
        let epoll = epoll::create(CreateFlags::CLOEXEC)?;
        epoll::add(&epoll, stream, EVENT, ARRIVAL)?;
        Ok(Self(epoll))
    }

    /// Returns whether the end of the stream has arrived, too. Fails if a signal interrupts it.
    pub(crate) fn wait(&self, _: &TcpStream) -> io::Result<bool> {
        let mut events = [MaybeUninit::uninit()];
        Ok(matches!(epoll::wait(&self.0, &mut events, None)?.0, &mut [event] if { event.flags } != EventFlags::IN))
    }

    /// Wakes a thread for the bytes or the end that a read has left.
    pub(crate) fn repeat(&self, stream: &TcpStream) {
        // It cannot fail for a registered descriptor.
        let _ = epoll::modify(&self.0, stream, EVENT, ARRIVAL);
    }
}

/// Acknowledges what a TCP connection has received. Erlang holds back its next message until then, and the kernel would wait
/// 40 ms. The setting lasts for one read.
pub(crate) fn acknowledge(socket: &OwnedFd) {
    // Fails if the connection has ended, which the next read reports.
    let _ = rustix::net::sockopt::set_tcp_quickack(socket, true);
}
