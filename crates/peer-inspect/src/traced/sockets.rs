//! The TCP sockets of a process.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::os::fd::RawFd;

use crate::os::procfs::{ProcDir, TcpRow, TcpState};

/// The inode number that the TCP table shows for a connection that no process has open.
const NO_INODE: u64 = 0;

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
        let canonical =
            |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
        Self {
            local: canonical(local),
            remote: canonical(remote),
        }
    }

    /// Returns the other end of the connection.
    pub(super) fn other_end(self) -> Self {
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

impl Socket {
    fn from_row(row: &TcpRow) -> Self {
        let is_hung_up = row.state == TcpState::CloseWait;
        // The kernel counts the end of the stream (FIN) as one queued byte.
        let queued_without_data = if is_hung_up { 1 } else { 0 };

        Self {
            endpoint: Endpoint::new(row.local, row.remote),
            is_listener: row.state == TcpState::Listening,
            is_hung_up,
            has_unread_data: row.queued > queued_without_data,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sockets {
    /// The open sockets, keyed by file descriptor.
    pub(super) open: BTreeMap<u64, Socket>,
    /// The connections that wait in the accept queues of the process's listeners.
    pub(super) unaccepted: Vec<Socket>,
}

impl Sockets {
    pub(super) fn read(pid: u32) -> Self {
        Self::read_all(&[pid]).remove(&pid).unwrap_or_default()
    }

    /// Returns the sockets of several processes. The kernel's TCP table is slow to read, so it is
    /// read only once per network namespace.
    pub(super) fn read_all(pids: &[u32]) -> HashMap<u32, Self> {
        let mut tables = HashMap::new();
        let mut by_pid = HashMap::new();
        for &pid in pids {
            let process = ProcDir::for_pid(pid);
            let descriptors = process.sockets();
            if descriptors.is_empty() {
                by_pid.insert(pid, Self::default());
                continue;
            }

            // A process whose namespace is unknown gets a table of its own.
            let table_key = process.network_namespace().map_err(|_| pid);
            let table = tables
                .entry(table_key)
                .or_insert_with(|| process.tcp_table());
            by_pid.insert(pid, Self::select_from_table(&descriptors, table));
        }
        by_pid
    }

    /// Selects a process's sockets from the TCP table. `descriptors` lists pairs of file descriptor
    /// and inode.
    fn select_from_table(descriptors: &[(RawFd, u64)], table: &[TcpRow]) -> Self {
        // A connection without an inode waits to be accepted, unless its owner has closed it or the
        // handshake goes on. In those two cases, its state is transitional.
        let rows = table
            .iter()
            .filter(|row| row.inode != NO_INODE || row.state != TcpState::Transitional);
        let by_inode: BTreeMap<u64, &TcpRow> = rows.clone().map(|row| (row.inode, row)).collect();

        let mut sockets = Self::default();
        for (descriptor, inode) in descriptors {
            if let Some(row) = by_inode.get(inode) {
                let descriptor = u64::from(descriptor.unsigned_abs());
                sockets.open.insert(descriptor, Socket::from_row(row));
            }
        }

        for row in rows.filter(|row| row.inode == NO_INODE) {
            let socket = Socket::from_row(row);
            if sockets.listener_for(socket.endpoint.local).is_some() {
                sockets.unaccepted.push(socket);
            }
        }
        sockets
    }

    /// Returns whether the process has this endpoint as the server side of a connection.
    pub(super) fn serves(&self, endpoint: Endpoint) -> bool {
        let mut sockets = self.open.values().chain(&self.unaccepted);
        self.listener_for(endpoint.local).is_some()
            && sockets.any(|socket| socket.endpoint == endpoint)
    }

    /// Returns the process's listener for connections to this address.
    pub(super) fn listener_for(&self, address: SocketAddr) -> Option<Endpoint> {
        let accepts = |local: SocketAddr| {
            local.port() == address.port()
                && (local.ip().is_unspecified() || local.ip() == address.ip())
        };
        self.open
            .values()
            .find(|socket| socket.is_listener && accepts(socket.endpoint.local))
            .map(|socket| socket.endpoint)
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

        let sockets = Sockets::read(std::process::id());
        let [client, server, queued] = [&client, &server, &queued]
            .map(|stream| sockets.open[&u64::try_from(stream.as_raw_fd()).unwrap()]);
        assert_eq!(client.endpoint.remote, listener.local_addr().unwrap());
        assert_eq!(
            (server.endpoint, server.has_unread_data),
            (client.endpoint.other_end(), true)
        );
        assert!(!client.has_unread_data && sockets.listener_for(server.endpoint.local).is_some());
        assert!(
            sockets
                .unaccepted
                .iter()
                .any(|socket| socket.endpoint == queued.endpoint.other_end())
        );
    }

    #[test]
    fn a_mapped_address_is_one_of_ipv4() {
        let socket = Socket::from_row(&TcpRow {
            local: "[::ffff:127.0.0.1]:7000".parse().unwrap(),
            remote: "[::ffff:127.0.0.2]:54000".parse().unwrap(),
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
