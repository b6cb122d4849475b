//! Finds what else in a process refers to an unconnected socket: duplicates of its descriptor, and
//! epoll registrations.
//!
//! The kernel offers no lookup from a socket to either, and examining a descriptor takes a system
//! call. So a search first narrows down the candidates.
//!
//! Recording duplicates and registrations as they are made would need a filter on `dup` and
//! `epoll_ctl`, which signals could then interrupt.
//!
//! A move in the test process polls all of its descriptors, and each move searches the epoll
//! registrations of its process. With 10,000 of either, a `connect` takes milliseconds. If another
//! thread closes a duplicate during a move, the move could hit a descriptor that has just reused
//! the number.
//!
//! A child with more than 256 descriptors is searched in full only each time that its descriptor
//! table grows. In between, a move misses a duplicate, or a new epoll instance, whose number is
//! above 63 and more than 64 away from that of the socket.

use std::collections::{BTreeSet, VecDeque};
use std::os::fd::RawFd;

use super::descriptors::Table;
use super::epoll::Registration;

/// How many descriptors one `poll` examines. The kernel refuses more than the limit of open files.
const POLLED: usize = 256;
/// A child's descriptor table of up to this size is always searched in full.
const SMALL_TABLE: RawFd = 256;
/// In a larger table, this many descriptors at the start and on each side of the socket are always
/// searched.
const NEAR: RawFd = 64;
/// How many children with large tables are remembered.
const REMEMBERED: usize = 64;

pub(super) struct Search {
    table: Table,
    /// The descriptors that may be unconnected sockets.
    sockets: Vec<RawFd>,
    /// The descriptors that may be epoll instances.
    epolls: Vec<RawFd>,
}

impl Search {
    /// Prepares a complete search of this process.
    pub(super) fn own(table: Table) -> Self {
        let all = || (0..table.size).collect();
        let (sockets, epolls) = own_candidates(table.size).unwrap_or_else(|| (all(), all()));
        Self {
            table,
            sockets,
            epolls,
        }
    }

    /// Returns the descriptors of the socket with this inode number, other than `fd`.
    pub(super) fn duplicates(&self, fd: RawFd, inode: u64) -> Vec<RawFd> {
        // In this process, `fd` may already refer to the new socket, and `is_socket` is fast.
        let may_be_same = |other| self.table.is_own || self.table.may_be_same(fd, other);
        self.sockets
            .iter()
            .copied()
            .filter(|it| *it != fd && may_be_same(*it) && self.table.is_socket(*it, inode))
            .collect()
    }

    pub(super) fn registrations(&self, fd: RawFd, inode: u64) -> Vec<Registration> {
        let epolls = self
            .epolls
            .iter()
            .filter(|epoll| self.table.may_watch(**epoll, fd));
        epolls
            .filter_map(|epoll| Registration::find(*epoll, self.table.tid, fd, inode))
            .collect()
    }
}

/// The epoll instances that earlier searches have found in children with many descriptors.
///
/// `poll` cannot examine another process, and a full search for each of 10,000 connections would
/// take minutes. So a large table is searched in full only when its size has changed.
#[derive(Default)]
pub(super) struct KnownEpolls(VecDeque<(Table, Vec<RawFd>)>);

impl KnownEpolls {
    /// Prepares a search for the socket `fd` of a child.
    pub(super) fn search(&mut self, table: Table, fd: RawFd) -> Search {
        let known = self
            .0
            .iter()
            .position(|(it, _)| (it.pid, it.size) == (table.pid, table.size));
        let candidates: BTreeSet<_> = match known.and_then(|at| self.0.remove(at)) {
            Some((_, epolls)) => (0..NEAR)
                .chain((fd - NEAR).max(0)..=fd + NEAR)
                .chain(epolls)
                .collect(),
            None => (0..table.size).collect(),
        };
        let epolls: Vec<_> = candidates
            .iter()
            .copied()
            .filter(|it| table.may_be_epoll(*it, fd))
            .collect();
        if table.size > SMALL_TABLE {
            self.0.push_front((table, epolls.clone()));
            self.0.truncate(REMEMBERED);
        }
        Search {
            table,
            sockets: candidates.into_iter().collect(),
            epolls,
        }
    }
}

/// Sorts the descriptors of this process by what `poll` reports. Files and established TCP
/// connections report only `POLLOUT`. An unconnected TCP socket adds `POLLHUP`, and a UDP socket
/// `POLLWRBAND`. An epoll instance reports none.
fn own_candidates(size: RawFd) -> Option<(Vec<RawFd>, Vec<RawFd>)> {
    let (mut sockets, mut epolls) = (Vec::new(), Vec::new());
    let events = libc::POLLOUT | libc::POLLWRBAND;
    let mut polls: [_; POLLED] = std::array::from_fn(|fd| libc::pollfd {
        fd: fd as RawFd,
        events,
        revents: 0,
    });
    while polls[0].fd < size {
        // SAFETY: the kernel writes only into `polls`, and accepts numbers that are not open.
        if unsafe { libc::poll(polls.as_mut_ptr(), POLLED as libc::nfds_t, 0) } < 0 {
            return None;
        }
        for poll in &mut polls {
            match poll.revents {
                libc::POLLOUT | libc::POLLNVAL => {}
                0 => epolls.push(poll.fd),
                _ => sockets.push(poll.fd),
            }
            poll.fd += POLLED as RawFd;
        }
    }
    Some((sockets, epolls))
}
