//! Reads the memory of threads that the filter has suspended.

use std::collections::BTreeMap;
use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use peer_base::os::procfs::ProcDir;

use super::descriptors::Table;

/// Holds the memory files of the processes that are no longer dumpable, keyed by pid.
#[derive(Default)]
pub(super) struct Memories(BTreeMap<u32, File>);

impl Memories {
    /// Opens the memory of a process that is about to clear `PR_SET_DUMPABLE`, as `ssh-agent` does.
    /// Its addresses then stay readable, so that it can still use those outside the test networks.
    pub(super) fn keep(&mut self, tid: u32) {
        self.0
            .retain(|_, memory| read_file(memory, 0, &mut [0]).is_some());
        if let (Ok(table), Ok(memory)) = (Table::of(tid), ProcDir::Id(tid).open_memory()) {
            self.0.insert(table.pid, memory);
        }
    }

    /// Fills `bytes`, and returns whether the address is valid. Returns `None` if the kernel denies
    /// the access.
    pub(super) fn read(&self, tid: u32, at: u64, bytes: &mut [u8]) -> Option<bool> {
        let here = libc::iovec {
            iov_base: bytes.as_mut_ptr().cast(),
            iov_len: bytes.len(),
        };
        let there = libc::iovec {
            iov_base: at as *mut c_void,
            iov_len: bytes.len(),
        };
        // SAFETY: the kernel writes at most `bytes.len()` bytes into `bytes`, and validates the
        // remote address.
        let read = unsafe {
            libc::process_vm_readv(
                tid as libc::pid_t,
                &raw const here,
                1,
                &raw const there,
                1,
                0,
            )
        };
        if read >= 0 || io::Error::last_os_error().raw_os_error() == Some(libc::EFAULT) {
            return Some(usize::try_from(read) == Ok(bytes.len()));
        }
        match ProcDir::Id(tid).open_memory() {
            // A sandbox forbids only the system call.
            Ok(memory) => read_file(&memory, at, bytes),
            Err(_) => read_file(self.0.get(&Table::of(tid).ok()?.pid)?, at, bytes),
        }
    }
}

/// Returns `None` if the process has exited or executed another program since the file was opened.
fn read_file(memory: &File, at: u64, bytes: &mut [u8]) -> Option<bool> {
    match memory.read_at(bytes, at) {
        Ok(0) => None,
        read => Some(read.is_ok_and(|length| length == bytes.len())),
    }
}
