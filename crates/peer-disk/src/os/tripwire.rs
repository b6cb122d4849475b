//! Notices the truncation of a file, even if the file has grown again since.
//!
//! A tripwire is a private copy of one page of the file, with a marker in it. The kernel discards
//! such a copy when a truncation removes its page. Intercepting `ftruncate` and `O_TRUNC` instead
//! would let signals interrupt those calls.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::ptr;
use std::sync::atomic::{AtomicUsize, Ordering};

use peer_base::os::{read_memory, write_memory};

/// Arbitrary bytes, which no page of a file is expected to begin with.
const MARKER: [u8; 16] = 0x9c1e_57a3_d2b8_406f_e4a7_3b90_15cd_86f2_u128.to_le_bytes();

/// The maximum number of tripwires. A process can have only about 65,000 mappings.
const MAX_TRIPWIRES: usize = 16_384;

static TRIPWIRE_COUNT: AtomicUsize = AtomicUsize::new(0);

pub(crate) struct Tripwire {
    /// The address of the mapping. Only the kernel accesses it, so a truncation causes no SIGBUS.
    address: usize,
}

impl Tripwire {
    /// Places a tripwire in `file`. `offset` is the start of a page. Returns `None` if the file
    /// ends before it, if there are too many tripwires, or if a container forbids the system calls.
    pub(crate) fn new(file: &File, offset: u64) -> Option<Self> {
        if TRIPWIRE_COUNT.load(Ordering::Relaxed) >= MAX_TRIPWIRES {
            return None;
        }

        let offset = offset.try_into().ok()?;
        // SAFETY: the kernel chooses a free address, and writes to a private mapping never reach
        // the file.
        let start = unsafe {
            libc::mmap(
                ptr::null_mut(),
                MARKER.len(),
                libc::PROT_READ | libc::PROT_WRITE,
                libc::MAP_PRIVATE,
                file.as_raw_fd(),
                offset,
            )
        };
        if start == libc::MAP_FAILED {
            return None;
        }
        let tripwire = Self {
            address: start.addr(),
        };
        TRIPWIRE_COUNT.fetch_add(1, Ordering::Relaxed);

        // SAFETY: the advice, which prevents read-ahead, affects only the new mapping.
        unsafe { libc::madvise(start, MARKER.len(), libc::MADV_RANDOM) };
        let is_armed = tripwire.write_marker();
        is_armed.then_some(tripwire)
    }

    /// Makes the kernel copy the page, and puts the marker into that copy. Returns whether that has
    /// worked.
    fn write_marker(&self) -> bool {
        // SAFETY: the destination is the mapping, into which no reference points.
        let written = unsafe { write_memory(std::process::id(), self.address as u64, &MARKER) };
        written.is_ok_and(|count| count == MARKER.len())
    }

    /// Whether the file has been truncated to the tripwire's offset or below.
    pub(crate) fn is_tripped(&self) -> bool {
        let mut found = [0; MARKER.len()];
        // The read fails if the page is beyond the end of the file, which leaves `found` at zero.
        let _ = read_memory(std::process::id(), self.address as u64, &mut found);
        found != MARKER
    }
}

impl Drop for Tripwire {
    fn drop(&mut self) {
        // SAFETY: this value owns the mapping, and no reference points into it.
        unsafe { libc::munmap(ptr::without_provenance_mut(self.address), MARKER.len()) };
        TRIPWIRE_COUNT.fetch_sub(1, Ordering::Relaxed);
    }
}
