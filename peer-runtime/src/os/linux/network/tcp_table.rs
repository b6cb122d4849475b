//! The TCP connections of the network namespace of this thread.

use std::fs;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The codes of the TCP states that do not count as connections: SYN_SENT, TIME_WAIT, CLOSE and LISTEN.
const UNCONNECTED: [&str; 4] = ["02", "06", "07", "0A"];

/// The local and the remote address of each connection.
pub(super) fn connections() -> Vec<(SocketAddrV4, SocketAddrV4)> {
    // A kernel without IPv6 lacks the second table.
    let tables = ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/thread-self/net/{name}")));
    let connection = |line: &str| {
        let mut fields = line.split_ascii_whitespace().skip(1);
        let ends = (address(fields.next()?)?, address(fields.next()?)?);
        (!UNCONNECTED.contains(&fields.next()?)).then_some(ends)
    };
    tables.iter().flatten().flat_map(|table| table.lines()).filter_map(connection).collect()
}

/// Parses an address such as `0100007F:1B58`. For an IPv6 socket, the IPv4 address is in the last eight hex digits.
fn address(text: &str) -> Option<SocketAddrV4> {
    let (ip, port) = text.split_once(':')?;
    let ip = u32::from_str_radix(ip.get(ip.len().checked_sub(8)?..)?, 16).ok()?;
    Some(SocketAddrV4::new(Ipv4Addr::from(ip.to_ne_bytes()), u16::from_str_radix(port, 16).ok()?))
}
