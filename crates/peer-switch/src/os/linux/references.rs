//! Finds what else in a process refers to an unconnected socket: duplicates of its descriptor, and
//! epoll registrations.
//!
//! The kernel offers no lookup from a socket to either, and examining a descriptor takes a system
//! call. So a search first narrows down the candidates. In this process, one `poll` for `POLLOUT`
//! and `POLLWRBAND` classifies many descriptors at once:
//!
//! ```text
//! descriptor                       poll reports            candidate
//! not open                         POLLNVAL                no
//! a file, or a TCP connection      POLLOUT                 no
//! an unconnected TCP socket        POLLOUT, POLLHUP        may be a duplicate
//! a UDP socket                     POLLOUT, POLLWRBAND     may be a duplicate
//! an epoll instance                nothing                 may have a registration
//! ```
//!
//! Recording duplicates and registrations as they are made would need a filter on `dup` and
//! `epoll_ctl`, which signals could then interrupt.
//!
//! # Limits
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

use super::descriptors::DescriptorTable;
use super::epoll::Registration;

/// How many descriptors one `poll` examines. The kernel refuses more than the limit of open files.
const DESCRIPTORS_PER_POLL: usize = 256;

/// A child's descriptor table of up to this size is always searched in full.
const MAX_SMALL_TABLE_SIZE: RawFd = 256;

/// In a larger table, this many descriptors at the start and on each side of the socket are always
/// searched.
const SEARCH_WINDOW: RawFd = 64;

/// How many children with large tables are remembered.
const MAX_KNOWN_TABLES: usize = 64;

/// The descriptors of one table that may refer to a socket.
pub(super) struct ReferenceSearch {
    table: DescriptorTable,
    /// The descriptors that may be unconnected sockets.
    socket_candidates: Vec<RawFd>,
    /// The descriptors that may be epoll instances.
    epoll_candidates: Vec<RawFd>,
}

impl ReferenceSearch {
    /// Prepares a complete search of this process.
    pub(super) fn in_own_process(table: DescriptorTable) -> Self {
        Self::classify_by_polling(table).unwrap_or_else(|| Self {
            table,
            socket_candidates: (0..table.size).collect(),
            epoll_candidates: (0..table.size).collect(),
        })
    }

    /// Selects the candidates of this process by what `poll` reports. Returns `None` if `poll`
    /// fails.
    fn classify_by_polling(table: DescriptorTable) -> Option<Self> {
        let mut socket_candidates = Vec::new();
        let mut epoll_candidates = Vec::new();

        // One array serves all batches. Without optimization, as in tests, building it takes about
        // as long as the system call.
        let mut batch: [_; DESCRIPTORS_PER_POLL] = std::array::from_fn(|fd| libc::pollfd {
            fd: fd as RawFd,
            events: libc::POLLOUT | libc::POLLWRBAND,
            revents: 0,
        });
        while batch[0].fd < table.size {
            // SAFETY: the kernel writes only into `batch`, and accepts numbers that are not open.
            let status = unsafe { libc::poll(batch.as_mut_ptr(), batch.len() as libc::nfds_t, 0) };
            if status < 0 {
                return None;
            }

            for polled in &mut batch {
                match polled.revents {
                    libc::POLLOUT | libc::POLLNVAL => {}
                    0 => epoll_candidates.push(polled.fd),
                    _ => socket_candidates.push(polled.fd),
                }
                // Advance to the next batch.
                polled.fd += DESCRIPTORS_PER_POLL as RawFd;
            }
        }

        Some(Self {
            table,
            socket_candidates,
            epoll_candidates,
        })
    }

    /// Returns the descriptors of the socket with this inode number, other than `fd`.
    pub(super) fn find_duplicates(&self, fd: RawFd, inode: u64) -> Vec<RawFd> {
        // In this process, `fd` may already refer to the new socket, so it cannot be compared. But
        // there, `is_socket` is fast enough for all candidates.
        let may_be_same = |other| self.table.is_own || self.table.may_be_same(fd, other);
        self.socket_candidates
            .iter()
            .copied()
            .filter(|&other| {
                other != fd && may_be_same(other) && self.table.is_socket(other, inode)
            })
            .collect()
    }

    /// Returns the epoll registrations that the socket with this inode number has under the number
    /// `fd`.
    pub(super) fn find_registrations(&self, fd: RawFd, inode: u64) -> Vec<Registration> {
        self.epoll_candidates
            .iter()
            .filter(|epoll| self.table.may_watch(**epoll, fd))
            .filter_map(|epoll| Registration::find(*epoll, self.table.tid, fd, inode))
            .collect()
    }
}

/// The epoll instances that earlier searches have found in children with many descriptors.
///
/// `poll` cannot examine another process, and a full search for each of 10,000 connections would
/// take minutes. So a large table is searched in full only when its size has changed.
#[derive(Default)]
pub(super) struct KnownEpolls {
    /// The most recently searched table comes first.
    tables: VecDeque<KnownTable>,
}

struct KnownTable {
    pid: u32,
    size: RawFd,
    epolls: Vec<RawFd>,
}

impl KnownEpolls {
    /// Prepares a search for the socket `fd` of a child, and remembers the child's epoll instances.
    pub(super) fn prepare_search(&mut self, table: DescriptorTable, fd: RawFd) -> ReferenceSearch {
        let candidates: BTreeSet<RawFd> = match self.take(&table) {
            Some(known) => {
                let at_start = 0..SEARCH_WINDOW;
                let around_socket = (fd - SEARCH_WINDOW).max(0)..=fd + SEARCH_WINDOW;
                at_start.chain(around_socket).chain(known.epolls).collect()
            }
            None => (0..table.size).collect(),
        };
        let epoll_candidates: Vec<RawFd> = candidates
            .iter()
            .copied()
            .filter(|candidate| table.may_be_epoll(*candidate, fd))
            .collect();

        if table.size > MAX_SMALL_TABLE_SIZE {
            self.tables.push_front(KnownTable {
                pid: table.pid,
                size: table.size,
                epolls: epoll_candidates.clone(),
            });
            self.tables.truncate(MAX_KNOWN_TABLES);
        }

        ReferenceSearch {
            table,
            socket_candidates: candidates.into_iter().collect(),
            epoll_candidates,
        }
    }

    /// Removes and returns what is known about a table, unless its size has changed since.
    fn take(&mut self, table: &DescriptorTable) -> Option<KnownTable> {
        let index = self
            .tables
            .iter()
            .position(|known| known.pid == table.pid && known.size == table.size)?;
        self.tables.remove(index)
    }
}
