//! Finds the threads that wait for a file lock, and the processes that hold a conflicting lock.
//!
//! A waiter is found by its current system call, so it needs no debug information. A holder is a
//! process with a descriptor whose `fdinfo` lists the lock. `/proc/locks` cannot name holders: it
//! has no process for a lock of `F_OFD_SETLK`, and for one of `flock` it has the process that took
//! the lock, which may have passed it on and ended.
//!
//! A wait counts only if its thread has slept during the whole search for holders. So all waits
//! that are returned have existed at the same time.

mod conflicts;
mod processes;

use std::fs;
use std::os::fd::RawFd;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use peer_base::diag::file_lock::{AwaitedFileLock, FileLockWait, LockProcess, TestProcesses};
use peer_base::util::timeouts::Deadline;

use self::conflicts::{HeldLock, LockRequest};
use self::processes::KnownProcesses;
use crate::os::procfs::{self, ByteRange, LockKind, LockRow};
use crate::os::{self, LockCall, ProcDir, RunState};

/// How long the descriptors of processes that do not belong to the test are searched.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

/// A thread that waits for a file lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BlockedLocker {
    pub(super) tid: u32,
    /// The stack pointer in the call, by which a later sample of the thread is recognised.
    pub(super) stack_pointer: u64,
    pub(super) wait: FileLockWait,
    /// The holders of each conflicting lock. The thread needs all of these locks to be released,
    /// and any holder of a lock can release it.
    pub(super) holders_by_lock: Vec<Vec<LockProcess>>,
}

/// Returns the waits of the peers and their descendants, and the waits of this process for them.
pub fn file_lock_waits(test: &TestProcesses) -> Vec<FileLockWait> {
    let lockers = find_blocked_lockers(test);
    lockers.into_iter().map(|locker| locker.wait).collect()
}

/// Whether a peer or a descendant waits for a file on which this process has a lock. Unlike
/// [`file_lock_waits`], it reads nothing of other processes, and so suits a test that may still pass.
pub fn is_own_lock_awaited(test: &TestProcesses) -> bool {
    let own_pid = std::process::id();
    let processes = KnownProcesses::read(test);
    let threads = read_locking_threads(processes.pids().filter(|pid| *pid != own_pid));

    let has_lock = |descriptor| !read_locks_of_descriptor(own_pid, descriptor, &threads).is_empty();
    !threads.is_empty() && ProcDir::Own.descriptors().into_iter().any(has_lock)
}

fn read_locking_threads(pids: impl Iterator<Item = u32>) -> Vec<LockingThread> {
    let mut threads = Vec::new();
    for pid in pids {
        let tids = ProcDir::for_pid(pid).threads();
        threads.extend(tids.filter_map(|tid| LockingThread::read(pid, tid)));
    }
    threads
}

/// Like [`file_lock_waits`], with the details that the search for deadlocks needs.
pub(super) fn find_blocked_lockers(test: &TestProcesses) -> Vec<BlockedLocker> {
    let processes = &KnownProcesses::read(test);
    let threads = read_locking_threads(processes.pids());
    if threads.is_empty() {
        return Vec::new();
    }

    let held_locks = read_held_locks(processes, &threads);
    let mut lockers = Vec::new();
    for thread in &threads {
        let locker = thread.describe(processes, &held_locks, &threads);

        // This process may run other tests, and this library takes locks in it, too.
        let FileLockWait { waiter, lock } = &locker.wait;
        let belongs_to_peer = |process: &LockProcess| process.node().is_some();
        if belongs_to_peer(waiter) || lock.holders.iter().any(belongs_to_peer) {
            lockers.push(locker);
        }
    }

    lockers.retain(|locker| {
        let mut threads = threads.iter();
        threads.any(|thread| thread.tid == locker.tid && thread.has_not_woken())
    });
    lockers
}

/// Identifies a file by the device and the inode number that `stat` returns.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FileId(u64, u64);

impl FileId {
    fn of(metadata: &fs::Metadata) -> Self {
        Self(metadata.dev(), metadata.ino())
    }
}

/// A thread that sleeps in a call for a file lock.
struct LockingThread {
    pid: u32,
    tid: u32,
    call: LockCall,
    /// How often the thread had begun to wait when it was found.
    sleep_count: u64,
    file: FileId,
    /// The inode number in the kernel's lines about locks.
    inode: u64,
    path: PathBuf,
    is_deleted: bool,
}

impl LockingThread {
    fn read(pid: u32, tid: u32) -> Option<Self> {
        // Most threads are ruled out here. The call that counts is read after the counter.
        os::lock_call(pid, tid)?;
        let sleep_count = sleep_count(pid, tid)?;
        let call = os::lock_call(pid, tid)?;

        let process = ProcDir::for_pid(pid);
        let link = process.descriptor_path(call.descriptor);
        let metadata = fs::metadata(&link).ok()?;
        let info = process.descriptor_info(call.descriptor).ok()?;

        // The kernel appends these words to the path, but a file may also have them in its name.
        let mut path = fs::read_link(&link).ok()?;
        let mut is_deleted = false;
        if let Some(old_path) = path.to_string_lossy().strip_suffix(" (deleted)")
            && !path.exists()
        {
            is_deleted = true;
            path = old_path.into();
        }

        Some(Self {
            pid,
            tid,
            call,
            sleep_count,
            file: FileId::of(&metadata),
            // Kernels before 5.14 lack the field.
            inode: info.number("ino").unwrap_or(metadata.ino()),
            path,
            is_deleted,
        })
    }

    fn has_not_woken(&self) -> bool {
        sleep_count(self.pid, self.tid) == Some(self.sleep_count)
    }

    fn describe(
        &self,
        processes: &KnownProcesses,
        held_locks: &[(FileId, HeldLock)],
        all_threads: &[Self],
    ) -> BlockedLocker {
        let request = LockRequest {
            pid: self.pid,
            descriptor: self.call.descriptor,
            kind: self.call.kind,
            is_exclusive: self.call.is_exclusive,
            range: self.call.range.or_else(|| self.range_in_lock_table()),
        };
        let on_file: Vec<HeldLock> = held_locks
            .iter()
            .filter(|(file, _)| *file == self.file)
            .map(|(_, lock)| *lock)
            .collect();

        let mut holders_by_lock = Vec::new();
        for pids in request.find_holders(&on_file, os::are_opened_separately) {
            let holders: Vec<_> = pids.iter().map(|pid| processes.identify(*pid)).collect();
            holders_by_lock.push(holders);
        }
        let mut holders = holders_by_lock.concat();
        holders.sort();
        holders.dedup();

        let part = request
            .range
            .filter(|range| *range != ByteRange::WHOLE_FILE);
        let lock = AwaitedFileLock {
            file: self.file_name(all_threads),
            is_deleted: self.is_deleted,
            bytes: part.map(|range| (range.first, range.last)),
            holders,
        };
        BlockedLocker {
            tid: self.tid,
            stack_pointer: self.call.stack_pointer,
            wait: FileLockWait {
                waiter: processes.identify(self.pid),
                lock,
            },
            holders_by_lock,
        }
    }

    /// Returns the range that the kernel has computed for the call, unless several waiting requests
    /// with different ranges could be that call.
    fn range_in_lock_table(&self) -> Option<ByteRange> {
        let may_be_call = |row: &LockRow| {
            row.is_waiting
                && row.kind == self.call.kind
                && row.is_exclusive == self.call.is_exclusive
                && row.inode == self.inode
                && (row.kind == LockKind::OpenFile || row.pid == Some(self.pid))
        };

        let mut rows = procfs::locks().into_iter().filter(may_be_call);
        let range = rows.next()?.range;
        rows.all(|row| row.range == range).then_some(range)
    }

    /// Returns the name of the file, or its path if another awaited file has the same name.
    fn file_name(&self, all_threads: &[Self]) -> String {
        let name = self.path.file_name();
        let is_ambiguous = all_threads
            .iter()
            .any(|other| other.path != self.path && other.path.file_name() == name);

        match name {
            Some(name) if !is_ambiguous => name.to_string_lossy().into_owned(),
            _ => self.path.to_string_lossy().into_owned(),
        }
    }
}

/// Returns how often a thread has begun to wait, or `None` if it does not sleep now. A thread that
/// a signal has stopped still shows its call, but no longer waits in it.
fn sleep_count(pid: u32, tid: u32) -> Option<u64> {
    let status = ProcDir::for_pid(pid).thread(tid).status().ok()?;
    if status.state()? != RunState::Sleeping {
        return None;
    }
    status.voluntary_switches()
}

/// Returns the locks that any process holds on a file for which one of the `threads` waits.
fn read_held_locks(
    processes: &KnownProcesses,
    threads: &[LockingThread],
) -> Vec<(FileId, HeldLock)> {
    let deadline = Deadline::after(SEARCH_TIMEOUT);
    let other_pids = procfs::pids()
        .into_iter()
        .filter(|pid| !processes.contains(*pid))
        .take_while(|_| !deadline.remaining().is_zero());

    let mut held_locks = Vec::new();
    for pid in processes.pids().chain(other_pids) {
        for descriptor in ProcDir::for_pid(pid).descriptors() {
            held_locks.extend(read_locks_of_descriptor(pid, descriptor, threads));
        }
    }
    held_locks
}

fn read_locks_of_descriptor(
    pid: u32,
    descriptor: RawFd,
    threads: &[LockingThread],
) -> Vec<(FileId, HeldLock)> {
    let process = ProcDir::for_pid(pid);
    let info = process.descriptor_info(descriptor).unwrap_or_default();

    let mut locks = Vec::new();
    for row in info.locks() {
        // The inode number is compared first, since `stat` can hang on an unrelated file system.
        if threads.iter().any(|thread| thread.inode == row.inode)
            && let Ok(metadata) = fs::metadata(process.descriptor_path(descriptor))
        {
            let lock = HeldLock {
                pid,
                descriptor,
                row,
            };
            locks.push((FileId::of(&metadata), lock));
        }
    }
    locks
}
