//! Reads a file without starting the kernel's read-ahead.
//!
//! `read` continues the read-ahead of any other reader when it meets one of that reader's pages,
//! even after `POSIX_FADV_RANDOM`. A mapping with `MADV_RANDOM` does not.

use std::ffi::c_void;
use std::fs::File;
use std::os::fd::AsRawFd;

use peer_base::os::read_memory;

/// A read-only mapping of a file.
pub(crate) struct Mapping {
    start: *mut c_void,
    length: usize,
}

impl Mapping {
    /// Maps the first `length` bytes of a file. Returns `None` if the kernel refuses that.
    pub(crate) fn new(file: &File, length: u64) -> Option<Self> {
        let length = usize::try_from(length).ok()?;
        // SAFETY: the kernel chooses a free address.
        let start = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                length,
                libc::PROT_READ,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            )
        };
        if start == libc::MAP_FAILED {
            return None;
        }
        let mapping = Self { start, length };

        // SAFETY: the advice affects only the new mapping.
        let status = unsafe { libc::madvise(start, length, libc::MADV_RANDOM) };
        (status == 0).then_some(mapping)
    }

    /// Returns how many bytes were read, which is less than requested only at the end of the
    /// mapping. Returns `None` if the file was truncated, or if a container forbids the system
    /// call.
    pub(crate) fn read_at(&self, buffer: &mut [u8], offset: u64) -> Option<usize> {
        let bytes_until_end = self.length.checked_sub(offset as usize)?;
        let count = buffer.len().min(bytes_until_end);

        // The kernel does the copy, so a truncation causes no SIGBUS.
        let address = self.start.addr() as u64 + offset;
        let read = read_memory(std::process::id(), address, &mut buffer[..count]).ok()?;
        (read == count).then_some(count)
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: this value owns the mapping, and no reference points into it.
        unsafe { libc::munmap(self.start, self.length) };
    }
}
