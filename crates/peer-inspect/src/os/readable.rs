//! Finds the sockets of another process on which something has arrived.

use std::os::fd::RawFd;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use peer_base::os::copy_descriptor;
use peer_base::os::procfs::{ProcDir, TcpRow, TcpState};

/// Returns the inodes of the sockets that have unread data, a closed other end or a connection to
/// accept.
pub(crate) fn readable_sockets(pid: u32) -> Vec<u64> {
    let sockets = ProcDir::for_pid(pid).sockets();
    // Some containers forbid `pidfd_getfd`. The kernel's table is slower, and has only the TCP
    // sockets.
    poll_sockets(pid, &sockets).unwrap_or_else(|| search_tcp_table(pid, &sockets))
}

/// Polls a copy of each socket. `sockets` lists pairs of descriptor and inode.
fn poll_sockets(pid: u32, sockets: &[(RawFd, u64)]) -> Option<Vec<u64>> {
    let mut readable = Vec::new();
    for &(descriptor, inode) in sockets {
        let copy = match copy_descriptor(pid, descriptor) {
            Ok(copy) => copy,
            // The process has closed the socket since it was listed.
            Err(error) if error.raw_os_error() == Some(libc::EBADF) => continue,
            Err(_) => return None,
        };

        let mut polls = [PollFd::new(&copy, PollFlags::IN)];
        poll(&mut polls, Some(&Timespec::default())).ok()?;
        if polls[0].revents().contains(PollFlags::IN) {
            readable.push(inode);
        }
    }
    Some(readable)
}

/// Looks the sockets up in the TCP table of the process's network namespace.
fn search_tcp_table(pid: u32, sockets: &[(RawFd, u64)]) -> Vec<u64> {
    let is_readable = |row: &TcpRow| row.queued > 0 || row.state == TcpState::CloseWait;
    let is_own = |inode: &u64| sockets.iter().any(|(_, own_inode)| own_inode == inode);

    ProcDir::for_pid(pid)
        .tcp_table()
        .into_iter()
        .filter(is_readable)
        .map(|row| row.inode)
        .filter(is_own)
        .collect()
}
