//! Reads and changes which pages of a file are in the kernel's page cache. All ranges are in pages.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::fd::AsRawFd;

use peer_base::os::procfs;
use rustix::fs::Advice;

const PAGE: u64 = 4096;
/// The number of the system call `cachestat` of Linux 6.5. It is the same on all architectures.
const CACHESTAT: libc::c_long = 451;

/// The kernel's `struct cachestat`.
#[derive(Default)]
#[repr(C)]
struct Counts {
    cached: u64,
    dirty: u64,
    writeback: u64,
    /// The pages that the kernel has reclaimed for lack of memory.
    reclaimed: u64,
    recently_reclaimed: u64,
}

/// The page cache of a file whose ordinary writes are known to pass through that cache.
#[derive(Clone, Copy)]
pub(crate) struct PageCache<'a>(&'a File);

impl<'a> PageCache<'a> {
    /// Returns `None` unless the file is on ext4, blocks and pages have 4 KiB, and the kernel
    /// offers `cachestat`. Other file systems can change a file without using its cache, for
    /// example when they share blocks between files.
    pub(crate) fn of(file: &'a File) -> Option<Self> {
        let system = rustix::fs::fstatfs(file).ok()?;
        // SAFETY: `sysconf` accepts any name.
        let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
        let is_known = system.f_type == libc::EXT4_SUPER_MAGIC
            && system.f_bsize as u64 == PAGE
            && page as u64 == PAGE;
        (is_known && Self(file).count(&(0..1)).is_ok()).then_some(Self(file))
    }

    fn count(self, pages: &Range<u64>) -> io::Result<Counts> {
        let (range, mut counts) = (
            [pages.start * PAGE, (pages.end - pages.start) * PAGE],
            Counts::default(),
        );
        // SAFETY: the kernel reads an offset and a length from `range`, and writes one
        // `struct cachestat`.
        match unsafe {
            libc::syscall(
                CACHESTAT,
                self.0.as_raw_fd(),
                &raw const range,
                &raw mut counts,
                0,
            )
        } {
            0 => Ok(counts),
            _ => Err(io::Error::last_os_error()),
        }
    }

    /// Returns the parts of `pages` that are cached, or that were cached until the kernel needed
    /// the memory.
    pub(crate) fn used(self, pages: Range<u64>) -> io::Result<Vec<Range<u64>>> {
        let (mut used, mut unknown) = (Vec::<Range<u64>>::new(), vec![pages]);
        while let Some(range) = unknown.pop() {
            let Counts {
                cached, reclaimed, ..
            } = self.count(&range)?;
            match cached + reclaimed {
                0 => {}
                count if count < range.end - range.start => {
                    let middle = range.start.midpoint(range.end);
                    unknown.extend([middle..range.end, range.start..middle]);
                }
                _ => match used.last_mut() {
                    Some(last) if last.end == range.start => last.end = range.end,
                    _ => used.push(range),
                },
            }
        }
        Ok(used)
    }

    pub(crate) fn contains(self, page: u64) -> bool {
        self.count(&(page..page + 1))
            .is_ok_and(|counts| counts.cached > 0)
    }

    /// Whether the page has been written to, and has not yet reached the real disk.
    pub(crate) fn is_dirty(self, page: u64) -> bool {
        self.count(&(page..page + 1))
            .is_ok_and(|counts| counts.dirty + counts.writeback > 0)
    }

    /// Writes the file to the real disk, and removes these ranges from the cache. A page stays if
    /// it is mapped, or if it has been written to again.
    pub(crate) fn evict(self, ranges: &[Range<u64>]) -> io::Result<()> {
        let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE
            | libc::SYNC_FILE_RANGE_WRITE
            | libc::SYNC_FILE_RANGE_WAIT_AFTER;
        // SAFETY: the call takes no pointer.
        if unsafe { libc::sync_file_range(self.0.as_raw_fd(), 0, 0, flags) } != 0 {
            return Err(io::Error::last_os_error());
        }
        for range in ranges.iter().filter(|range| !range.is_empty()) {
            let length = NonZeroU64::new((range.end - range.start) * PAGE);
            rustix::fs::fadvise(self.0, range.start * PAGE, length, Advice::DontNeed)?;
        }
        Ok(())
    }
}

/// Counts how often this machine has forgotten which pages were in use: by `drop_caches`, or by
/// freeing the records of reclaimed pages.
pub(crate) fn cache_purges() -> Option<u64> {
    let counters = procfs::counters("vmstat");
    Some(counters.number("drop_pagecache")? + counters.number("workingset_nodereclaim")?)
}
