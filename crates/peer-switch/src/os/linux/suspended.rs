//! Moves the socket of a thread that the filter has suspended. The thread may belong to any
//! process.
//!
//! A move replaces the descriptors of the old socket one by one, through the seccomp listener. That
//! works only while the system call is suspended, and before Linux 5.19 a signal can cancel the
//! call at any time. The repeated call then continues the move. If it began again, a fast timer
//! could keep it from ever finishing.
//!
//! ```text
//! connect(5)    creates the new socket, and replaces 8, which is a duplicate of 5
//! signal        cancels the call; the move is kept, and 5 remains to be replaced
//! connect(5)    finds the move by the inode number of 5, and replaces 5
//! ```

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsRawFd, RawFd};

use peer_base::os::copy_descriptor;
use peer_seccomp::{Listener, Notification};
use socket2::Socket;

use super::descriptors::DescriptorTable;
use super::epoll::{self, Registration};
use super::redirect::Route;
use super::references::{KnownEpolls, ReferenceSearch};

/// How many interrupted moves are kept. A program need not repeat an interrupted call, so the
/// oldest are dropped.
const MAX_INTERRUPTED_MOVES: usize = 64;

#[derive(Default)]
pub(super) struct SocketMover {
    /// The moves that a signal has interrupted, newest first.
    interrupted: VecDeque<SocketMove>,
    known_epolls: KnownEpolls,
}

/// The socket of a suspended system call.
struct OldSocket {
    /// The table of the suspended thread.
    table: DescriptorTable,
    /// The descriptor in `table` that the system call uses.
    fd: RawFd,
    /// A descriptor of the same socket in this process.
    copy: Socket,
    inode: u64,
}

impl OldSocket {
    fn open(call: &Notification) -> io::Result<Self> {
        let table = DescriptorTable::of_thread(call.tid)?;
        let fd = call.args[0] as RawFd;
        let copy = Socket::from(copy_descriptor(table.pid, fd)?);
        let inode = rustix::fs::fstat(&copy)?.st_ino;
        Ok(Self {
            table,
            fd,
            copy,
            inode,
        })
    }
}

struct SocketMove {
    old_inode: u64,
    new: Socket,
    /// The descriptors that still refer to the old socket. That of the system call is last, since
    /// it identifies the move.
    remaining: VecDeque<OldDescriptor>,
}

struct OldDescriptor {
    fd: RawFd,
    registrations: Vec<Registration>,
}

impl SocketMover {
    /// Moves the socket of a suspended system call into the network of `route`.
    pub(super) fn move_socket(
        &mut self,
        route: &Route,
        listener: &Listener,
        call: &Notification,
    ) -> io::Result<()> {
        let old = OldSocket::open(call)?;
        let mut socket_move = match self.take_interrupted_move(&old, route) {
            Some(socket_move) => socket_move,
            None => {
                let Some(new) = route.create_replacement(&old.copy)? else {
                    return Ok(());
                };
                self.plan_move(&old, new)
            }
        };

        let result = socket_move.replace_descriptors(&old, listener, call);
        let is_interrupted = result.is_err() && !listener.is_waiting(call);
        if is_interrupted {
            self.interrupted.push_front(socket_move);
            self.interrupted.truncate(MAX_INTERRUPTED_MOVES);
        }
        result
    }

    fn take_interrupted_move(&mut self, old: &OldSocket, route: &Route) -> Option<SocketMove> {
        let index = self.interrupted.iter().position(|socket_move| {
            socket_move.old_inode == old.inode && route.contains(&socket_move.new)
        })?;
        self.interrupted.remove(index)
    }

    /// Finds the descriptors and the epoll registrations that must refer to `new` instead of `old`.
    fn plan_move(&mut self, old: &OldSocket, new: Socket) -> SocketMove {
        let search = if old.table.is_own {
            ReferenceSearch::in_own_process(old.table)
        } else {
            self.known_epolls.prepare_search(old.table, old.fd)
        };

        let mut fds = search.find_duplicates(old.fd, old.inode);
        if old.table.is_own {
            // The search also finds the copy that this move has made.
            fds.retain(|fd| *fd != old.copy.as_raw_fd());
        }
        fds.push(old.fd);

        let remaining = fds
            .into_iter()
            .map(|fd| OldDescriptor {
                fd,
                registrations: search.find_registrations(fd, old.inode),
            })
            .collect();
        SocketMove {
            old_inode: old.inode,
            new,
            remaining,
        }
    }
}

impl SocketMove {
    /// Replaces the remaining descriptors. After an error, the failed one is still among them.
    fn replace_descriptors(
        &mut self,
        old: &OldSocket,
        listener: &Listener,
        call: &Notification,
    ) -> io::Result<()> {
        let table = &old.table;
        while let Some(descriptor) = self.remaining.front() {
            let fd = descriptor.fd;

            // The process may have closed a duplicate since the search.
            if fd == old.fd || table.is_socket(fd, self.old_inode) {
                let is_closed_on_exec = table.is_closed_on_exec(fd)?;
                listener.replace_descriptor(call, fd, &self.new, is_closed_on_exec)?;

                let registrations = &descriptor.registrations;
                epoll::transfer_in_process(table.pid, fd, registrations, &old.copy, &self.new)?;
            }
            self.remaining.pop_front();
        }
        Ok(())
    }
}
