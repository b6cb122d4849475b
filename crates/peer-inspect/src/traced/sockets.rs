//! The TCP sockets of a process.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::os::fd::RawFd;

use crate::os::procfs::{ProcDir, TcpRow, TcpState};

/// One end of a connection. A listener has no remote address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Endpoint {
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
}

impl Endpoint {
    /// Creates an endpoint with canonical addresses, because an IPv6 socket reports IPv4
    /// connections with IPv4-mapped addresses.
    pub(super) fn new(local: SocketAddr, remote: SocketAddr) -> Self {
        let [local, remote] =
            [local, remote].map(|it| SocketAddr::new(it.ip().to_canonical(), it.port()));
        Self { local, remote }
    }

    pub(super) fn other(self) -> Self {
        Self {
            local: self.remote,
            remote: self.local,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Socket {
    pub(super) endpoint: Endpoint,
    pub(super) is_listener: bool,
    /// Whether the other end is closed.
    pub(super) is_hung_up: bool,
    pub(super) has_unread_data: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sockets {
    /// The open sockets, keyed by file descriptor.
    pub(super) open: BTreeMap<u64, Socket>,
    /// The connections that wait in the accept queues of the process's listeners.
    pub(super) unaccepted: Vec<Socket>,
}

impl Sockets {
    pub(super) fn of(pid: u32) -> Self {
        Self::of_all(&[pid]).remove(&pid).unwrap_or_default()
    }

    /// Returns the sockets of several processes. The kernel's TCP table is slow to read, so it is
    /// read only once per network namespace.
    pub(super) fn of_all(pids: &[u32]) -> HashMap<u32, Self> {
        let mut tables = HashMap::new();
        let of = |&pid: &u32| {
            let descriptors = ProcDir::for_pid(pid).sockets();
            if descriptors.is_empty() {
                return (pid, Self::default());
            }
            let namespace = ProcDir::for_pid(pid).network_namespace().map_err(|_| pid);
            let table = tables
                .entry(namespace)
                .or_insert_with(|| ProcDir::for_pid(pid).tcp_table());
            (pid, Self::read(&descriptors, table))
        };
        pids.iter().map(of).collect()
    }

    /// Selects a process's sockets from the TCP table. `descriptors` lists pairs of file descriptor
    /// and inode.
    fn read(descriptors: &[(RawFd, u64)], table: &[TcpRow]) -> Self {
        // A connection without an inode waits to be accepted, unless its owner has closed it or the
        // handshake goes on.
        let table = table
            .iter()
            .filter(|row| row.inode != 0 || row.state != TcpState::Transitional);
        let rows: Vec<(u64, Socket)> = table.map(|row| (row.inode, socket(row))).collect();
        let by_inode: BTreeMap<u64, Socket> = rows.iter().copied().collect();
        let open = descriptors.iter().filter_map(|(descriptor, inode)| {
            Some((descriptor.unsigned_abs().into(), *by_inode.get(inode)?))
        });
        let listening = Self {
            open: open.collect(),
            unaccepted: Vec::new(),
        };
        let queued = rows
            .iter()
            .filter(|(inode, it)| *inode == 0 && listening.listener(it.endpoint.local).is_some());
        Self {
            unaccepted: queued.map(|(_, socket)| *socket).collect(),
            ..listening
        }
    }

    /// Returns whether the process has this endpoint as the server side of a connection.
    pub(super) fn serves(&self, endpoint: Endpoint) -> bool {
        self.listener(endpoint.local).is_some()
            && self
                .open
                .values()
                .chain(&self.unaccepted)
                .any(|it| it.endpoint == endpoint)
    }

    /// Returns the process's listener for connections to this address.
    pub(super) fn listener(&self, address: SocketAddr) -> Option<Endpoint> {
        let accepts = |local: SocketAddr| {
            local.port() == address.port()
                && (local.ip().is_unspecified() || local.ip() == address.ip())
        };
        self.open
            .values()
            .find(|it| it.is_listener && accepts(it.endpoint.local))
            .map(|it| it.endpoint)
    }
}

fn socket(
    &TcpRow {
        local,
        remote,
        state,
        queued,
        ..
    }: &TcpRow,
) -> Socket {
    let (is_listener, is_hung_up) = (state == TcpState::Listening, state == TcpState::CloseWait);
    // The kernel counts the end of the stream (FIN) as one queued byte.
    let has_unread_data = queued > u64::from(is_hung_up);
    Socket {
        endpoint: Endpoint::new(local, remote),
        is_listener,
        is_hung_up,
        has_unread_data,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::AsRawFd;

    use super::*;

    #[test]
    fn the_kernel_shows_both_ends_of_a_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (server, _) = listener.accept().unwrap();
        let queued = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        client.write_all(b"get").unwrap();
        server.peek(&mut [0]).unwrap();
        let sockets = Sockets::of(std::process::id());
        let [client, server, queued] = [&client, &server, &queued]
            .map(|it| sockets.open[&u64::try_from(it.as_raw_fd()).unwrap()]);
        assert_eq!(client.endpoint.remote, listener.local_addr().unwrap());
        assert_eq!(
            (server.endpoint, server.has_unread_data),
            (client.endpoint.other(), true)
        );
        assert!(!client.has_unread_data && sockets.listener(server.endpoint.local).is_some());
        assert!(
            sockets
                .unaccepted
                .iter()
                .any(|it| it.endpoint == queued.endpoint.other())
        );
    }

    #[test]
    fn a_mapped_address_is_one_of_ipv4() {
        let [local, remote] =
            ["[::ffff:127.0.0.1]:7000", "[::ffff:127.0.0.2]:54000"].map(|it| it.parse().unwrap());
        let socket = socket(&TcpRow {
            local,
            remote,
            state: TcpState::CloseWait,
            queued: 1,
            inode: 47,
        });
        assert_eq!(
            socket.endpoint.local.to_string() + &socket.endpoint.remote.to_string(),
            "127.0.0.1:7000127.0.0.2:54000"
        );
        assert!(socket.is_hung_up && !socket.has_unread_data);
    }
}
