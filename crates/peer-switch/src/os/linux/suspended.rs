//! Moves the socket of a thread that the filter has suspended. The thread may belong to any
//! process.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsRawFd, RawFd};

use peer_seccomp::{Listener, Notification};
use socket2::Socket;

use super::descriptors::Table;
use super::epoll::{self, Registration};
use super::passing::copy_descriptor;
use super::redirect::Route;
use super::search::{KnownEpolls, Search};

/// How many interrupted moves are kept. A program need not repeat an interrupted call, so the
/// oldest are dropped.
const KEPT: usize = 64;

#[derive(Default)]
pub(super) struct Moves {
    /// The moves that a signal has interrupted, which happens only before Linux 5.19. The repeated
    /// system call continues its move. If it began again, a fast timer could keep it from ever
    /// finishing.
    interrupted: VecDeque<Move>,
    epolls: KnownEpolls,
}

struct Move {
    /// The inode number of the old socket.
    inode: u64,
    new: Socket,
    /// The descriptors that still refer to the old socket. That of the system call is last, since
    /// it identifies the move.
    remaining: VecDeque<(RawFd, Vec<Registration>)>,
}

impl Moves {
    /// Moves the socket of a suspended system call into the network of `route`.
    pub(super) fn take(
        &mut self,
        route: &Route,
        listener: &Listener,
        call: &Notification,
    ) -> io::Result<()> {
        let (table, fd) = (Table::of(call.tid)?, call.args[0] as RawFd);
        let old = Socket::from(copy_descriptor(table.pid, fd)?);
        let inode = rustix::fs::fstat(&old)?.st_ino;
        let begun = self
            .interrupted
            .iter()
            .position(|it| it.inode == inode && route.has(&it.new));
        let mut current = match begun.and_then(|at| self.interrupted.remove(at)) {
            Some(begun) => begun,
            None => {
                let Some(new) = route.replacement(&old)? else {
                    return Ok(());
                };
                let search = if table.is_own {
                    Search::own(table)
                } else {
                    self.epolls.search(table, fd)
                };
                let mut numbers = search.duplicates(fd, inode);
                numbers.retain(|number| !table.is_own || *number != old.as_raw_fd());
                let remaining = numbers
                    .into_iter()
                    .chain([fd])
                    .map(|it| (it, search.registrations(it, inode)));
                Move {
                    inode,
                    new,
                    remaining: remaining.collect(),
                }
            }
        };
        let replaced = current.replace(&old, &table, listener, call);
        if replaced.is_err() && !listener.is_waiting(call) {
            self.interrupted.push_front(current);
            self.interrupted.truncate(KEPT);
        }
        replaced
    }
}

impl Move {
    fn replace(
        &mut self,
        old: &Socket,
        table: &Table,
        listener: &Listener,
        call: &Notification,
    ) -> io::Result<()> {
        while let Some(&(number, ref registrations)) = self.remaining.front() {
            // The process may have closed a duplicate since the search.
            if number == call.args[0] as RawFd || table.is_socket(number, self.inode) {
                listener.replace_descriptor(
                    call,
                    number,
                    &self.new,
                    table.is_closed_on_exec(number)?,
                )?;
                epoll::transfer_in(table.pid, number, registrations, old, &self.new)?;
            }
            self.remaining.pop_front();
        }
        Ok(())
    }
}
