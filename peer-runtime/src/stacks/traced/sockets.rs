//! The TCP connections that clients have to a process.

use std::collections::{BTreeMap, BTreeSet};

use crate::os::{self, Inspected};

/// States of a socket in `/proc/net/tcp`.
const CLOSE_WAIT: u64 = 8;
const LISTEN: u64 = 10;

/// A connection from this process, or from a client that has hung up.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Client {
    /// The descriptor in the server, once it has accepted the connection.
    pub(super) descriptor: Option<u64>,
    /// The inode of the other end, if this process has it.
    pub(super) own_socket: Option<u64>,
    port: u64,
    /// Whether the server has yet to read a request, or to notice the end of the connection.
    pub(super) is_ignored: bool,
}

struct Socket {
    ports: (u64, u64),
    state: u64,
    unread: u64,
    inode: u64,
}

pub(super) fn clients(pid: u32) -> Vec<Client> {
    let of_server = Inspected(pid).sockets();
    if of_server.is_empty() {
        return Vec::new();
    }
    let tables = Inspected(pid).tcp_tables();
    let all: Vec<Socket> = tables.iter().flat_map(|table| table.lines()).filter_map(socket).collect();
    let listeners = all.iter().filter(|it| it.state == LISTEN && of_server.contains_key(&it.inode));
    let (ports, own): (BTreeSet<u64>, _) =
        (listeners.map(|it| it.ports.0).collect(), Inspected(std::process::id()).sockets());
    // The tables of a node in a network lack the other end.
    let with_ports = |(inode, descriptor): (u64, u64)| {
        let (local, remote) = os::connection_ports(descriptor.try_into().ok()?)?;
        Some(((u64::from(local), u64::from(remote)), inode))
    };
    let own: BTreeMap<_, _> = own.into_iter().filter_map(with_ports).collect();
    let client = |it: &Socket| {
        let (own_socket, has_left) = (own.get(&(it.ports.1, it.ports.0)).copied(), it.state == CLOSE_WAIT);
        let (descriptor, is_ignored) = (of_server.get(&it.inode).copied(), has_left || it.unread > 0);
        (has_left || own_socket.is_some()).then_some(Client { descriptor, own_socket, port: it.ports.1, is_ignored })
    };
    all.iter().filter(|it| ports.contains(&it.ports.0)).filter_map(client).collect()
}

/// Reads `0: 0100007F:1B58 0100007F:D2F0 01 00000000:00000004 00:00000000 00000000 0 0 4711 ..`.
fn socket(line: &str) -> Option<Socket> {
    let mut fields = line.split_ascii_whitespace().skip(1);
    let mut last_number = || u64::from_str_radix(fields.next()?.rsplit(':').next()?, 16).ok();
    let (ports, state, unread) = ((last_number()?, last_number()?), last_number()?, last_number()?);
    Some(Socket { ports, state, unread, inode: fields.nth(4)?.parse().ok()? })
}
