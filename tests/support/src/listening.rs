//! The listening sockets of a process, as the kernel lists them.

use std::fs;
use std::net::{IpAddr, SocketAddr};

pub(crate) fn listeners(pid: u32) -> Vec<SocketAddr> {
    const LISTEN: &str = "0A";
    let files = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
    let files: Vec<_> = files
        .filter_map(|file| fs::read_link(file.path()).ok())
        .collect();
    let tables = ["tcp", "tcp6"]
        .map(|table| fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default())
        .concat();
    let rows = tables
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>());
    let own = rows
        .filter(|row| row[3] == LISTEN && files.contains(&format!("socket:[{}]", row[9]).into()));
    let mut addresses: Vec<_> = own.map(|row| address(row[1])).collect();
    // A table that changes while it is read can repeat a row.
    addresses.dedup();
    addresses
}

fn address(text: &str) -> SocketAddr {
    let (ip, port) = text.split_once(':').unwrap();
    let word = |at| {
        u32::from_str_radix(&ip[at..at + 8], 16)
            .unwrap()
            .to_ne_bytes()
    };
    let bytes: Vec<u8> = (0..ip.len()).step_by(8).flat_map(word).collect();
    let ip = <[u8; 16]>::try_from(bytes).map_or_else(|_| IpAddr::from(word(0)), IpAddr::from);
    SocketAddr::new(ip, u16::from_str_radix(port, 16).unwrap())
}
