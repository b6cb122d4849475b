//! The TCP sockets of a process.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use crate::os::Inspected;

/// States of a socket in `/proc/net/tcp`.
const ESTABLISHED: u64 = 1;
const CLOSE_WAIT: u64 = 8;
const LISTEN: u64 = 10;

/// One end of a connection. A listener has no remote address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Endpoint {
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
}

impl Endpoint {
    /// A socket of IPv6 shows its connections of IPv4 with mapped addresses.
    pub(super) fn new(local: SocketAddr, remote: SocketAddr) -> Self {
        let [local, remote] = [local, remote].map(|it| SocketAddr::new(it.ip().to_canonical(), it.port()));
        Self { local, remote }
    }

    pub(super) fn other(self) -> Self {
        Self { local: self.remote, remote: self.local }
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
    /// By their descriptors.
    pub(super) open: BTreeMap<u64, Socket>,
    /// The connections in the queues of its listeners.
    pub(super) unaccepted: Vec<Socket>,
}

impl Sockets {
    pub(super) fn of(pid: u32) -> Self {
        let descriptors = Inspected(pid).socket_descriptors();
        if descriptors.is_empty() {
            return Self::default();
        }
        Self::read(&descriptors, &Inspected(pid).tcp_tables().concat())
    }

    /// The sockets of several processes. Their table is slow to read, and those of one network namespace share it.
    pub(super) fn of_all(pids: &[u32]) -> BTreeMap<u32, Self> {
        let mut tables = BTreeMap::new();
        let of = |&pid: &u32| {
            let namespace = Inspected(pid).network_namespace().map_err(|_| pid);
            let table = tables.entry(namespace).or_insert_with(|| Inspected(pid).tcp_tables().concat());
            (pid, Self::read(&Inspected(pid).socket_descriptors(), table))
        };
        pids.iter().map(of).collect()
    }

    /// `descriptors` has each descriptor with its inode.
    fn read(descriptors: &[(u64, u64)], table: &str) -> Self {
        let rows: Vec<(u64, Socket)> = table.lines().filter_map(row).collect();
        let by_inode: BTreeMap<u64, Socket> = rows.iter().copied().collect();
        let open = descriptors.iter().filter_map(|(descriptor, inode)| Some((*descriptor, *by_inode.get(inode)?)));
        let listening = Self { open: open.collect(), unaccepted: Vec::new() };
        let queued = rows.iter().filter(|(inode, it)| *inode == 0 && listening.listener(it.endpoint.local).is_some());
        Self { unaccepted: queued.map(|(_, socket)| *socket).collect(), ..listening }
    }

    /// Whether it has this end of a connection, and a client has opened that.
    pub(super) fn serves(&self, endpoint: Endpoint) -> bool {
        self.listener(endpoint.local).is_some()
            && self.open.values().chain(&self.unaccepted).any(|it| it.endpoint == endpoint)
    }

    /// Its listener that accepts the connections to this address.
    pub(super) fn listener(&self, address: SocketAddr) -> Option<Endpoint> {
        let accepts = |local: SocketAddr| {
            local.port() == address.port() && (local.ip().is_unspecified() || local.ip() == address.ip())
        };
        self.open.values().find(|it| it.is_listener && accepts(it.endpoint.local)).map(|it| it.endpoint)
    }
}

/// Reads `0: 0100007F:1B58 0100007F:D2F0 01 00000000:00000004 00:00000000 00000000 0 0 4711 ..`, and returns the inode, too.
fn row(line: &str) -> Option<(u64, Socket)> {
    let number = |text| u64::from_str_radix(text, 16).ok();
    let mut fields = line.split_ascii_whitespace().skip(1);
    let (local, remote, state) = (fields.next()?, fields.next()?, number(fields.next()?)?);
    let (unread, inode) = (number(fields.next()?.split_once(':')?.1)?, fields.nth(4)?.parse().ok()?);
    // A busy machine has thousands of rows for closed connections.
    if inode == 0 && ![ESTABLISHED, CLOSE_WAIT].contains(&state) {
        return None;
    }
    let (endpoint, is_hung_up) = (Endpoint::new(address(local)?, address(remote)?), state == CLOSE_WAIT);
    // The end of the data counts as a byte.
    let has_unread_data = unread > u64::from(is_hung_up);
    Some((inode, Socket { endpoint, is_listener: state == LISTEN, is_hung_up, has_unread_data }))
}

/// The kernel prints an address as words of 32 bits, in the byte order of the machine.
fn address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let word = |at: usize| u32::from_str_radix(ip.get(8 * at..8 * at + 8)?, 16).ok().map(u32::to_ne_bytes);
    let ip = match ip.len() {
        8 => IpAddr::from(word(0)?),
        _ => IpAddr::from(<[u8; 16]>::try_from([word(0)?, word(1)?, word(2)?, word(3)?].concat()).ok()?),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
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
        let [client, server, queued] =
            [&client, &server, &queued].map(|it| sockets.open[&u64::try_from(it.as_raw_fd()).unwrap()]);
        assert_eq!(client.endpoint.remote, listener.local_addr().unwrap());
        assert_eq!((server.endpoint, server.has_unread_data), (client.endpoint.other(), true));
        assert!(!client.has_unread_data && sockets.listener(server.endpoint.local).is_some());
        assert!(sockets.unaccepted.iter().any(|it| it.endpoint == queued.endpoint.other()));
    }

    #[cfg(target_endian = "little")]
    #[test]
    fn a_mapped_address_is_one_of_ipv4() {
        let (_, socket) =
            row("1: 0000000000000000FFFF00000100007F:1B58 0000000000000000FFFF00000200007F:D2F0 08 0:1 0:0 0 0 0 47")
                .unwrap();
        assert_eq!(
            socket.endpoint.local.to_string() + &socket.endpoint.remote.to_string(),
            "127.0.0.1:7000127.0.0.2:54000"
        );
        assert!(socket.is_hung_up && !socket.has_unread_data);
    }
}
