//! The files of a process in `/proc`. proc(5) describes their formats.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;

use crate::os::linux::tcp_table::{self, TcpRow};

/// The system calls that read from or write to the descriptor in their first argument.
const TRANSFERS: [libc::c_long; 8] = [
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_recvfrom,
    libc::SYS_recvmsg,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_sendto,
    libc::SYS_sendmsg,
];

/// A system call in which a thread waits.
#[derive(Clone, Copy)]
pub(crate) struct BlockedCall {
    /// What it reads from or writes to.
    pub(crate) descriptor: Option<u64>,
    pub(crate) stack_pointer: u64,
}

/// A process by its id, or by the id of one of its threads.
#[derive(Clone, Copy)]
pub(crate) struct Inspected(pub(crate) u32);

impl Inspected {
    pub(crate) fn own() -> Self {
        Self(std::process::id())
    }

    fn path(self, name: &str) -> String {
        // In a pid namespace, `/proc` may know this process by another number.
        if self.0 == std::process::id() { format!("/proc/self/{name}") } else { format!("/proc/{}/{name}", self.0) }
    }

    fn read(self, name: &str) -> io::Result<String> {
        fs::read_to_string(self.path(name))
    }

    /// Its memory: an offset is an address.
    pub(crate) fn memory(self) -> io::Result<File> {
        File::open(self.path("mem"))
    }

    /// The variables that it was started with, each followed by a NUL byte.
    pub(crate) fn environment(self) -> io::Result<Vec<u8>> {
        fs::read(self.path("environ"))
    }

    pub(crate) fn page_table(self) -> io::Result<File> {
        File::open(self.path("pagemap"))
    }

    pub(crate) fn executable(self) -> io::Result<File> {
        File::open(self.path("exe"))
    }

    /// The path of its executable, as its mappings have it.
    pub(crate) fn executable_name(self) -> io::Result<String> {
        Ok(fs::read_link(self.path("exe"))?.to_string_lossy().into_owned())
    }

    pub(crate) fn mappings(self) -> io::Result<String> {
        self.read("maps")
    }

    pub(crate) fn mappings_with_usage(self) -> io::Result<String> {
        self.read("smaps")
    }

    pub(crate) fn status(self) -> io::Result<String> {
        self.read("status")
    }

    pub(crate) fn thread_status(self, tid: u32) -> io::Result<String> {
        self.read(&format!("task/{tid}/status"))
    }

    pub(crate) fn thread_schedule(self, tid: u32) -> io::Result<String> {
        self.read(&format!("task/{tid}/schedstat"))
    }

    /// The system call in which a thread waits. `None` if it runs, or if the kernel does not tell.
    pub(crate) fn blocked_call(self, tid: u32) -> Option<BlockedCall> {
        // The number, six arguments, the stack pointer and the program counter.
        let text = self.read(&format!("task/{tid}/syscall")).ok()?;
        let mut fields = text.split_whitespace();
        let number = fields.next()?.parse().ok()?;
        let mut words = fields.filter_map(|field| u64::from_str_radix(field.strip_prefix("0x")?, 16).ok());
        let (first, stack_pointer) = (words.next()?, words.nth(5)?);
        Some(BlockedCall { descriptor: TRANSFERS.contains(&number).then_some(first), stack_pointer })
    }

    pub(crate) fn threads(self) -> impl Iterator<Item = u32> {
        let tasks = fs::read_dir(self.path("task")).into_iter().flatten();
        tasks.filter_map(|task| task.ok()?.file_name().to_str()?.parse().ok())
    }

    /// The name of its network namespace.
    pub(crate) fn network_namespace(self) -> io::Result<std::path::PathBuf> {
        fs::read_link(self.path("ns/net"))
    }

    /// The TCP sockets of its network namespace.
    pub(crate) fn tcp_table(self) -> Vec<TcpRow> {
        tcp_table::read(self.path("").as_ref())
    }

    /// The descriptors of the sockets of a process, by their inodes.
    pub(crate) fn sockets(self) -> BTreeMap<u64, u64> {
        self.socket_descriptors().into_iter().map(|(descriptor, inode)| (inode, descriptor)).collect()
    }

    /// Each descriptor of a socket, with its inode. Duplicates share one.
    pub(crate) fn socket_descriptors(self) -> Vec<(u64, u64)> {
        let socket = |entry: fs::DirEntry| {
            let target = fs::read_link(entry.path()).ok()?;
            let inode = target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()?;
            Some((entry.file_name().to_str()?.parse().ok()?, inode))
        };
        fs::read_dir(self.path("fd")).into_iter().flatten().flatten().filter_map(socket).collect()
    }
}
