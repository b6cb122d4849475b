//! The files of a process in `/proc`. proc(5) describes their formats.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;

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

    pub(crate) fn threads(self) -> impl Iterator<Item = u32> {
        let tasks = fs::read_dir(self.path("task")).into_iter().flatten();
        tasks.filter_map(|task| task.ok()?.file_name().to_str()?.parse().ok())
    }

    /// The TCP sockets of its network namespace, for IPv4 and for IPv6.
    pub(crate) fn tcp_tables(self) -> [String; 2] {
        ["net/tcp", "net/tcp6"].map(|name| self.read(name).unwrap_or_default())
    }

    /// The descriptors of the sockets of a process, by their inodes.
    pub(crate) fn sockets(self) -> BTreeMap<u64, u64> {
        let socket = |entry: fs::DirEntry| {
            let target = fs::read_link(entry.path()).ok()?;
            let inode = target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()?;
            Some((inode, entry.file_name().to_str()?.parse().ok()?))
        };
        fs::read_dir(self.path("fd")).into_iter().flatten().flatten().filter_map(socket).collect()
    }
}
