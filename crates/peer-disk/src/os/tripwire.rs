//! Notices the truncation of a file, even if the file has grown again since.
//!
//! A tripwire is a private copy of one page of the file, with a marker in it. The kernel discards
//! such a copy when a truncation removes its page. Intercepting `ftruncate` and `O_TRUNC` instead
//! would let signals interrupt those calls.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicUsize, Ordering};

const MARKER: [u8; 16] = 0x9c1e_57a3_d2b8_406f_e4a7_3b90_15cd_86f2_u128.to_le_bytes();
/// The maximum number of tripwires. A process can have only about 65,000 mappings.
const MOST: usize = 16_384;

static COUNT: AtomicUsize = AtomicUsize::new(0);

/// Holds the address of the mapping. Only the kernel accesses it, so a truncation causes no SIGBUS.
pub(crate) struct Tripwire(usize);

impl Tripwire {
    /// `offset` is the start of a page. Returns `None` if the file ends before it, if there are too
    /// many tripwires, or if a container forbids the system calls.
    pub(crate) fn new(file: &File, offset: u64) -> Option<Self> {
        if COUNT.load(Ordering::Relaxed) >= MOST {
            return None;
        }
        let (access, offset) = (libc::PROT_READ | libc::PROT_WRITE, offset.try_into().ok()?);
        // SAFETY: the kernel chooses a free address, and writes to a private mapping never reach
        // the file.
        let start = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                MARKER.len(),
                access,
                libc::MAP_PRIVATE,
                file.as_raw_fd(),
                offset,
            )
        };
        let tripwire = (start != libc::MAP_FAILED).then(|| Self(start.addr()))?;
        COUNT.fetch_add(1, Ordering::Relaxed);
        let mut marker = MARKER;
        let [from, to] = tripwire.vectors(&mut marker);
        // SAFETY: both calls change only the new mapping. The advice prevents read-ahead.
        let written = unsafe {
            libc::madvise(start, MARKER.len(), libc::MADV_RANDOM);
            libc::process_vm_writev(libc::getpid(), &raw const from, 1, &raw const to, 1, 0)
        };
        (written == MARKER.len().cast_signed()).then_some(tripwire)
    }

    /// Whether the file has been truncated to the tripwire's offset or below.
    pub(crate) fn is_tripped(&self) -> bool {
        let mut found = [0; MARKER.len()];
        let [to, from] = self.vectors(&mut found);
        // SAFETY: the kernel writes only into `found`. It writes nothing if the page is beyond the
        // end of the file.
        unsafe { libc::process_vm_readv(libc::getpid(), &raw const to, 1, &raw const from, 1, 0) };
        found != MARKER
    }

    fn vectors(&self, buffer: &mut [u8; MARKER.len()]) -> [libc::iovec; 2] {
        let starts = [
            buffer.as_mut_ptr().cast(),
            std::ptr::without_provenance_mut(self.0),
        ];
        starts.map(|iov_base| libc::iovec {
            iov_base,
            iov_len: MARKER.len(),
        })
    }
}

impl Drop for Tripwire {
    fn drop(&mut self) {
        // SAFETY: this value owns the mapping, and no reference points into it.
        unsafe { libc::munmap(std::ptr::without_provenance_mut(self.0), MARKER.len()) };
        COUNT.fetch_sub(1, Ordering::Relaxed);
    }
}
