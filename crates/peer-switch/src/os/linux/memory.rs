//! Reads the memory of threads that the filter has suspended.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;

use peer_base::os::procfs::ProcDir;
use peer_base::os::read_memory;

use super::descriptors::DescriptorTable;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadOutcome {
    /// The whole buffer was filled.
    Filled,
    /// The thread could not read all of these bytes either.
    InvalidAddress,
    /// The kernel denies the access, or the memory no longer exists.
    Inaccessible,
}

#[derive(Default)]
pub(super) struct MemoryReader {
    /// The memory files of the processes that are no longer dumpable, keyed by pid.
    kept_files: BTreeMap<u32, File>,
}

impl MemoryReader {
    /// Opens the memory of a process that is about to clear `PR_SET_DUMPABLE`, as `ssh-agent` does.
    /// The socket addresses of its calls then stay readable, so it can still use those that are
    /// outside the test networks.
    pub(super) fn keep_open(&mut self, tid: u32) {
        // Close the files of the processes that have exited, or executed another program.
        self.kept_files
            .retain(|_, memory| read_file(memory, 0, &mut [0]) != ReadOutcome::Inaccessible);

        let table = DescriptorTable::of_thread(tid);
        let memory = ProcDir::Id(tid).open_memory();
        if let (Ok(table), Ok(memory)) = (table, memory) {
            self.kept_files.insert(table.pid, memory);
        }
    }

    /// Fills `bytes` from the memory of the thread `tid`.
    pub(super) fn read(&self, tid: u32, pointer: u64, bytes: &mut [u8]) -> ReadOutcome {
        match read_memory(tid, pointer, bytes) {
            Ok(length) if length == bytes.len() => ReadOutcome::Filled,
            Ok(_) => ReadOutcome::InvalidAddress,
            Err(error) if error.raw_os_error() == Some(libc::EFAULT) => ReadOutcome::InvalidAddress,
            Err(_) => self.read_through_proc(tid, pointer, bytes),
        }
    }

    /// Reads the memory of a thread for which `process_vm_readv` is denied.
    fn read_through_proc(&self, tid: u32, pointer: u64, bytes: &mut [u8]) -> ReadOutcome {
        // A sandbox may forbid only the system call.
        if let Ok(memory) = ProcDir::Id(tid).open_memory() {
            return read_file(&memory, pointer, bytes);
        }

        let kept_file = DescriptorTable::of_thread(tid)
            .ok()
            .and_then(|table| self.kept_files.get(&table.pid));
        match kept_file {
            Some(memory) => read_file(memory, pointer, bytes),
            None => ReadOutcome::Inaccessible,
        }
    }
}

fn read_file(memory: &File, pointer: u64, bytes: &mut [u8]) -> ReadOutcome {
    match memory.read_at(bytes, pointer) {
        // The process has exited or executed another program since the file was opened.
        Ok(0) => ReadOutcome::Inaccessible,
        Ok(length) if length == bytes.len() => ReadOutcome::Filled,
        _ => ReadOutcome::InvalidAddress,
    }
}
