//! Finds the sockets of another process on which something has arrived.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use peer_base::os::processes;
use peer_base::os::procfs::{ProcDir, TcpRow, TcpState};

/// Returns the inodes of the sockets that have unread data, a closed other end or a connection to
/// accept.
pub(crate) fn readable_sockets(pid: u32) -> Vec<u64> {
    let sockets = ProcDir::for_pid(pid).sockets();
    let polled = || {
        let (process, mut readable) = (
            pidfd_open(processes::checked_pid(pid).ok()?, PidfdFlags::empty()).ok()?,
            Vec::new(),
        );
        for (descriptor, inode) in &sockets {
            let copy = match pidfd_getfd(&process, *descriptor, PidfdGetfdFlags::empty()) {
                Err(rustix::io::Errno::BADF) => continue,
                copy => copy.ok()?,
            };
            let mut polls = [PollFd::new(&copy, PollFlags::IN)];
            poll(&mut polls, Some(&Timespec::default())).ok()?;
            readable.extend(polls[0].revents().contains(PollFlags::IN).then_some(*inode));
        }
        Some(readable)
    };
    // Some containers forbid `pidfd_getfd`. The kernel's table is slower, and has only the TCP
    // sockets.
    polled().unwrap_or_else(|| {
        let is_readable = |row: &TcpRow| row.queued > 0 || row.state == TcpState::CloseWait;
        let readable = ProcDir::for_pid(pid)
            .tcp_table()
            .into_iter()
            .filter(is_readable)
            .map(|row| row.inode);
        readable
            .filter(|inode| sockets.iter().any(|(_, own)| own == inode))
            .collect()
    })
}
