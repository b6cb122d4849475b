//! Reads what the kernel knows about the traffic of a socket.

use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use peer_base::os::TcpInfo;

use crate::formula::{MILLISECOND, Nanos};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum TcpPhase {
    Connecting,
    /// The other end can still send data.
    #[default]
    Open,
    Other,
}

/// The traffic of a TCP socket since its creation.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TcpCounters {
    pub(crate) phase: TcpPhase,
    /// What the program has written, even if the kernel still holds it back.
    pub(crate) bytes_written: u64,
    pub(crate) bytes_received: u64,
    pub(crate) segments_sent: u32,
    pub(crate) segments_received: u32,
    /// Whether the other end has yet to acknowledge some of the written bytes.
    pub(crate) has_unacknowledged: bool,
    /// The time since data was last sent. The three times are multiples of the kernel's tick.
    pub(crate) since_sent: Nanos,
    pub(crate) since_received: Nanos,
    pub(crate) since_acknowledged: Nanos,
}

pub(crate) fn tcp_counters(socket: &OwnedFd) -> io::Result<TcpCounters> {
    let info = TcpInfo::read(socket.as_fd())?;

    let phase = match info.state {
        TcpInfo::SYN_SENT => TcpPhase::Connecting,
        TcpInfo::ESTABLISHED | TcpInfo::FIN_WAIT1 | TcpInfo::FIN_WAIT2 => TcpPhase::Open,
        _ => TcpPhase::Other,
    };

    Ok(TcpCounters {
        phase,
        bytes_written: info.bytes_sent_once() + u64::from(info.notsent_bytes),
        bytes_received: info.bytes_received,
        segments_sent: info.data_segs_out,
        segments_received: info.data_segs_in,
        has_unacknowledged: info.unacked > 0 || info.notsent_bytes > 0,
        since_sent: i64::from(info.last_data_sent) * MILLISECOND,
        since_received: i64::from(info.last_data_recv) * MILLISECOND,
        since_acknowledged: i64::from(info.last_ack_recv) * MILLISECOND,
    })
}

/// Whether the other end of a Unix socket has yet to read something that this end has sent.
pub(crate) fn has_unread_output(socket: &OwnedFd) -> bool {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the request writes one `c_int`.
    let status = unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
    status == 0 && bytes > 0
}

/// Returns the process that created the other end of a Unix socket, or that listens for it.
pub(crate) fn pid_of_other_end(socket: &OwnedFd) -> Option<u32> {
    let mut credentials = libc::ucred {
        pid: 0,
        uid: 0,
        gid: 0,
    };
    let mut size = size_of::<libc::ucred>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `size` bytes. rustix has this call too, but assumes that
    // the pid is not 0, as it is for a process in another pid namespace.
    unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_PEERCRED,
            (&raw mut credentials).cast(),
            &raw mut size,
        )
    };
    (credentials.pid > 0).then_some(credentials.pid.cast_unsigned())
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn the_counters_are_those_of_the_kernel() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        client.write_all(b"request").unwrap();
        server.read_exact(&mut [0; 7]).unwrap();
        server.write_all(b"reply").unwrap();
        client.read_exact(&mut [0; 5]).unwrap();

        let counters = tcp_counters(&client.into()).unwrap();
        assert_eq!(counters.phase, TcpPhase::Open);
        assert_eq!([counters.bytes_written, counters.bytes_received], [7, 5]);
        assert_eq!([counters.segments_sent, counters.segments_received], [1, 1]);
        assert!(!counters.has_unacknowledged);
        assert!(counters.since_received <= counters.since_sent);
    }
}
