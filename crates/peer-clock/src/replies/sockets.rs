//! Lists the sockets of nodes, and tells where each one leads.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::os::fd::{OwnedFd, RawFd};

use peer_base::os::copy_descriptor;
use peer_base::os::procfs::ProcDir;
use rustix::net::sockopt::{socket_acceptconn, socket_type};
use rustix::net::{SocketAddrAny, SocketAddrUnix, SocketType, getpeername, getsockname};

use crate::deadlines::node_threads::ThreadsByProcess;
use crate::os::socket::{self, TcpCounters};

pub(super) struct Socket {
    pub(super) pid: u32,
    pub(super) fd: RawFd,
    pub(super) inode: u64,
    pub(super) kind: SocketKind,
}

pub(super) enum SocketKind {
    TcpListener(SocketAddr),
    Tcp {
        local: SocketAddr,
        /// `None` until the socket is connected.
        remote: Option<SocketAddr>,
        counters: TcpCounters,
    },
    Udp {
        local: SocketAddr,
        /// `None` unless the socket is connected.
        remote: Option<SocketAddr>,
    },
    /// A Unix socket that has connected to a name.
    UnixClient {
        name: String,
        server_pid: Option<u32>,
        has_unread_output: bool,
    },
}

/// Where the data that a node sends on a socket goes.
#[derive(Debug, PartialEq)]
pub(super) enum Destination {
    /// To one of the skipping nodes.
    Inside,
    /// To a client outside of the clocks, so it is a reply itself.
    OutsideClient,
    /// To a server outside of the clocks, which has this description.
    OutsideServer(String),
}

/// The sockets of all skipping nodes at one moment.
#[derive(Default)]
pub(crate) struct NodeSockets {
    /// The sockets of each node, in the order in which the nodes were added.
    of_nodes: Vec<Vec<Socket>>,
    pids: HashSet<u32>,
    /// The counters of the connected TCP sockets, by their local and remote addresses.
    connections: HashMap<(SocketAddr, SocketAddr), TcpCounters>,
}

impl NodeSockets {
    pub(crate) fn add_node(&mut self, processes: &ThreadsByProcess) {
        let mut sockets = Vec::new();
        let mut inodes = HashSet::new();
        for &pid in processes.keys() {
            self.pids.insert(pid);
            for (fd, inode) in ProcDir::Id(pid).sockets() {
                let is_new = inodes.insert(inode);
                if is_new
                    && let Ok(file) = copy_descriptor(pid, fd)
                    && let Some(kind) = SocketKind::of(&file)
                {
                    sockets.push(Socket {
                        pid,
                        fd,
                        inode,
                        kind,
                    });
                }
            }
        }

        for socket in &sockets {
            if let SocketKind::Tcp {
                local,
                remote: Some(remote),
                counters,
            } = socket.kind
            {
                self.connections.insert((local, remote), counters);
            }
        }
        self.of_nodes.push(sockets);
    }

    pub(super) fn of_node(&self, index: usize) -> &[Socket] {
        &self.of_nodes[index]
    }

    /// Returns the counters of the other end of a connection, if a skipping node has that end.
    pub(super) fn other_end(&self, local: SocketAddr, remote: SocketAddr) -> Option<&TcpCounters> {
        self.connections.get(&(remote, local))
    }

    pub(super) fn destination(&self, socket: &Socket) -> Destination {
        let is_inside = match &socket.kind {
            SocketKind::TcpListener(_) | SocketKind::Tcp { remote: None, .. } => true,
            &SocketKind::Tcp {
                local,
                remote: Some(remote),
                ..
            } => {
                if self.other_end(local, remote).is_some() {
                    return Destination::Inside;
                }
                if self.has_listener(local, local) {
                    return Destination::OutsideClient;
                }
                self.has_listener(remote, local)
            }
            &SocketKind::Udp {
                local,
                remote: Some(remote),
            } => self
                .udp_sockets()
                .any(|(_, bound)| is_reached(bound, remote, local)),
            // Nothing tells where the datagrams go. They stay inside if they can.
            SocketKind::Udp { remote: None, .. } => {
                self.udp_sockets().any(|(pid, _)| pid != socket.pid)
            }
            SocketKind::UnixClient { server_pid, .. } => {
                server_pid.is_some_and(|pid| self.pids.contains(&pid))
            }
        };

        if is_inside {
            Destination::Inside
        } else {
            Destination::OutsideServer(socket.kind.describe_server())
        }
    }

    fn all(&self) -> impl Iterator<Item = &Socket> {
        self.of_nodes.iter().flatten()
    }

    /// Whether a skipping node accepts the connections that a socket at `from` makes to `address`.
    fn has_listener(&self, address: SocketAddr, from: SocketAddr) -> bool {
        self.all().any(|socket| {
            matches!(socket.kind, SocketKind::TcpListener(bound) if is_reached(bound, address, from))
        })
    }

    /// Returns the pid and the local address of each UDP socket.
    fn udp_sockets(&self) -> impl Iterator<Item = (u32, SocketAddr)> {
        self.all().filter_map(|socket| match socket.kind {
            SocketKind::Udp { local, .. } => Some((socket.pid, local)),
            _ => None,
        })
    }
}

/// Whether a socket at `from` that sends to `address` reaches the one that is `bound` so.
fn is_reached(bound: SocketAddr, address: SocketAddr, from: SocketAddr) -> bool {
    let is_same_host = address.ip().is_loopback() || address.ip() == from.ip();
    let has_ip = bound.ip() == address.ip() || (bound.ip().is_unspecified() && is_same_host);
    has_ip && bound.port() == address.port()
}

impl SocketKind {
    /// Returns `None` for the sockets that carry no requests, such as a socket pair.
    fn of(file: &OwnedFd) -> Option<Self> {
        let local = getsockname(file).ok()?;
        let remote = getpeername(file).ok().flatten();

        let Some(local) = internet_address(local) else {
            return Some(Self::UnixClient {
                name: unix_name(remote?)?,
                server_pid: socket::pid_of_other_end(file),
                has_unread_output: socket::has_unread_output(file),
            });
        };
        let remote = remote.and_then(internet_address);

        if socket_type(file).ok()? == SocketType::DGRAM {
            Some(Self::Udp { local, remote })
        } else if remote.is_none() && socket_acceptconn(file).ok()? {
            Some(Self::TcpListener(local))
        } else {
            let counters = socket::tcp_counters(file).ok()?;
            Some(Self::Tcp {
                local,
                remote,
                counters,
            })
        }
    }

    pub(super) fn remote_address(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp { remote, .. } | Self::Udp { remote, .. } => *remote,
            Self::TcpListener(_) | Self::UnixClient { .. } => None,
        }
    }

    fn describe_server(&self) -> String {
        match (self, self.remote_address()) {
            (Self::UnixClient { name, .. }, _) => format!("{name:?}"),
            (_, Some(address)) => address.to_string(),
            (_, None) => "a UDP port".to_owned(),
        }
    }
}

/// An IPv6 socket shows its IPv4 connections with mapped addresses, which this converts.
fn internet_address(address: SocketAddrAny) -> Option<SocketAddr> {
    let address = SocketAddr::try_from(address).ok()?;
    Some(SocketAddr::new(address.ip().to_canonical(), address.port()))
}

fn unix_name(address: SocketAddrAny) -> Option<String> {
    let address = SocketAddrUnix::try_from(address).ok()?;
    let name = address.path_bytes().or(address.abstract_name())?;
    Some(String::from_utf8_lossy(name).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_address_is_reached_only_from_its_own_host() {
        let is_reached = |bound: &str, address: &str, from: &str| {
            let [bound, address, from] = [bound, address, from].map(|text| text.parse().unwrap());
            is_reached(bound, address, from)
        };

        assert!(is_reached("10.0.0.1:80", "10.0.0.1:80", "10.0.0.2:5"));
        assert!(is_reached("[::]:80", "127.0.0.1:80", "127.0.0.1:5"));
        assert!(is_reached("0.0.0.0:80", "10.0.0.2:80", "10.0.0.2:5"));
        assert!(!is_reached("0.0.0.0:80", "10.0.0.1:80", "10.0.0.2:5"));
        assert!(!is_reached("127.0.0.1:81", "127.0.0.1:80", "127.0.0.1:5"));
    }
}
