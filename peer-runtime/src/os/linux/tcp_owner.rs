//! The process at the other end of a TCP connection on this machine.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::{fs, io};

use socket2::SockRef;

/// Whether the other end of `socket` belongs to the process `pid` or to one below it.
pub(crate) fn is_connected_to(socket: &OwnedFd, pid: u32) -> io::Result<bool> {
    let socket = SockRef::from(socket);
    let address = |address: io::Result<socket2::SockAddr>| address.ok()?.as_socket();
    let (Some(ours), Some(theirs)) = (address(socket.local_addr()), address(socket.peer_addr())) else {
        return Ok(false);
    };
    Ok(inode(theirs, ours).is_some_and(|inode| has(pid, &format!("socket:[{inode}]"))))
}

/// The number of the socket that is connected from `local` to `remote`.
fn inode(local: SocketAddr, remote: SocketAddr) -> Option<String> {
    let table = fs::read_to_string(if local.is_ipv4() { "/proc/net/tcp" } else { "/proc/net/tcp6" }).ok()?;
    let (local, remote) = (shown(local), shown(remote));
    table.lines().find_map(|line| {
        let mut columns = line.split_whitespace().skip(1);
        let is_it = columns.next()? == local && columns.next()? == remote;
        // Behind the state, two queues, a timer, a count, the user and a time-out.
        is_it.then(|| columns.nth(6).map(str::to_owned))?
    })
}

/// An address as the kernel lists it: each group of four bytes in the order of this machine.
fn shown(address: SocketAddr) -> String {
    let bytes = match address {
        SocketAddr::V4(v4) => v4.ip().octets().to_vec(),
        SocketAddr::V6(v6) => v6.ip().octets().to_vec(),
    };
    let (groups, _) = bytes.as_chunks();
    let ip: String = groups.iter().map(|group| format!("{:08X}", u32::from_ne_bytes(*group))).collect();
    format!("{ip}:{:04X}", address.port())
}

/// Whether the process has this file open, or one below it.
fn has(pid: u32, file: &str) -> bool {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    if files.into_iter().any(|entry| fs::read_link(entry.path()).is_ok_and(|target| target.as_os_str() == file)) {
        return true;
    }
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    children.split_whitespace().filter_map(|child| child.parse().ok()).any(|child| has(child, file))
}
