//! The listening TCP sockets of a process, as the kernel lists them.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

// The columns of `/proc/net/tcp`.
const LOCAL_ADDRESS: usize = 1;
const STATE: usize = 3;
const INODE: usize = 9;

/// The state of a listening socket.
const LISTEN: &str = "0A";

/// The addresses at which a process listens.
pub fn listeners(pid: u32) -> Vec<SocketAddr> {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
    let open_files: Vec<PathBuf> = descriptors
        .filter_map(|descriptor| fs::read_link(descriptor.path()).ok())
        .collect();

    let mut addresses = Vec::new();
    for table in ["/proc/net/tcp", "/proc/net/tcp6"] {
        for line in fs::read_to_string(table).unwrap_or_default().lines() {
            let row: Vec<_> = line.split_whitespace().collect();
            let socket = PathBuf::from(format!("socket:[{}]", row[INODE]));
            if row[STATE] == LISTEN && open_files.contains(&socket) {
                addresses.push(parse_address(row[LOCAL_ADDRESS]));
            }
        }
    }
    // A table that changes while it is read can repeat a row.
    addresses.dedup();
    addresses
}

/// Parses `IP:PORT`. Both are hexadecimal, and the IP address is one or four native 32-bit words.
fn parse_address(text: &str) -> SocketAddr {
    let (ip, port) = text.split_once(':').unwrap();
    let word = |index: usize| {
        let digits = &ip[index * 8..][..8];
        u32::from_str_radix(digits, 16).unwrap().to_ne_bytes()
    };

    let ip = if ip.len() == 8 {
        IpAddr::from(word(0))
    } else {
        let bytes = [0, 1, 2, 3].map(word).concat();
        IpAddr::from(<[u8; 16]>::try_from(bytes).unwrap())
    };
    SocketAddr::new(ip, u16::from_str_radix(port, 16).unwrap())
}
