//! The files of a process in `/proc`. proc(5) describes their formats.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;

use crate::os::tcp_table::{self, TcpRow};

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

/// A system call in which a thread is blocked.
#[derive(Clone, Copy)]
pub(crate) struct BlockedCall {
    /// The descriptor that the call reads from or writes to, if any.
    pub(crate) descriptor: Option<u64>,
    pub(crate) stack_pointer: u64,
}

/// A process, identified by its pid or by the id of one of its threads.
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

    /// Opens the memory of the process as a file, in which offsets are addresses.
    pub(crate) fn memory(self) -> io::Result<File> {
        File::open(self.path("mem"))
    }

    /// Returns the environment variables that the process was started with, each followed by a NUL byte.
    pub(crate) fn environment(self) -> io::Result<Vec<u8>> {
        fs::read(self.path("environ"))
    }

    pub(crate) fn page_table(self) -> io::Result<File> {
        File::open(self.path("pagemap"))
    }

    pub(crate) fn executable(self) -> io::Result<File> {
        File::open(self.path("exe"))
    }

    /// Returns the path of the process's executable, in the form in which it appears in the memory mappings.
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

    /// Returns the system call in which a thread is blocked, or `None` if the thread is running or the kernel does not
    /// report the call.
    pub(crate) fn blocked_call(self, tid: u32) -> Option<BlockedCall> {
        // The file contains the system call number, six arguments, the stack pointer and the program counter.
        let text = self.read(&format!("task/{tid}/syscall")).ok()?;
        let mut fields = text.split_whitespace();
        let number = fields.next()?.parse().ok()?;
        let mut words = fields.filter_map(|field| u64::from_str_radix(field.strip_prefix("0x")?, 16).ok());
        let (first, stack_pointer) = (words.next()?, words.nth(5)?);
        // The kernel ignores the upper half of a descriptor argument.
        Some(BlockedCall { descriptor: TRANSFERS.contains(&number).then_some((first as u32).into()), stack_pointer })
    }

    pub(crate) fn threads(self) -> impl Iterator<Item = u32> {
        let tasks = fs::read_dir(self.path("task")).into_iter().flatten();
        tasks.filter_map(|task| task.ok()?.file_name().to_str()?.parse().ok())
    }

    /// Returns the name of the process's network namespace.
    pub(crate) fn network_namespace(self) -> io::Result<std::path::PathBuf> {
        fs::read_link(self.path("ns/net"))
    }

    /// Lists the TCP sockets in the process's network namespace.
    pub(crate) fn tcp_table(self) -> Vec<TcpRow> {
        tcp_table::read(self.path("").as_ref())
    }

    /// Maps the inode number of each socket of the process to its descriptor.
    pub(crate) fn sockets(self) -> BTreeMap<u64, u64> {
        self.socket_descriptors().into_iter().map(|(descriptor, inode)| (inode, descriptor)).collect()
    }

    /// Lists the process's sockets as pairs of descriptor and inode number. Duplicated descriptors share an inode.
    pub(crate) fn socket_descriptors(self) -> Vec<(u64, u64)> {
        let socket = |entry: fs::DirEntry| {
            let target = fs::read_link(entry.path()).ok()?;
            let inode = target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()?;
            Some((entry.file_name().to_str()?.parse().ok()?, inode))
        };
        fs::read_dir(self.path("fd")).into_iter().flatten().flatten().filter_map(socket).collect()
    }
}
