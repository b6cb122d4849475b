//! Reads the memory of a crashed process, and finds the pages that it has touched.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use crate::os::{self, ProcDir};

/// The bits of an entry in `pagemap` that say that the page is in memory or in swap.
const PRESENT_OR_SWAPPED: u64 = 0b11 << 62;
const PAGEMAP_ENTRY_BYTES: usize = size_of::<u64>();
const PAGEMAP_ENTRIES_PER_READ: u64 = 1 << 16;

pub(super) struct ProcessMemory {
    tid: u32,
    /// `/proc/TID/mem`.
    file: File,
}

impl ProcessMemory {
    /// Opens the memory through one of its threads, because the main thread may have exited.
    pub(super) fn open(tid: u32) -> io::Result<Self> {
        let file = ProcDir::Id(tid).open_memory()?;
        Ok(Self { tid, file })
    }

    /// Reads up to the first unreadable page, and fails if that is the first one. Returns 0 if the
    /// process has ended.
    pub(super) fn read(&self, address: u64, buffer: &mut [u8]) -> io::Result<usize> {
        // The system call is twice as fast as the file, but some containers forbid it.
        os::read_memory(self.tid, address, buffer).or_else(|_| self.file.read_at(buffer, address))
    }

    /// Returns the ranges of `addresses` that the process has touched, in ascending order.
    pub(super) fn touched_ranges(&self, addresses: &Range<u64>) -> io::Result<Vec<Range<u64>>> {
        let pagemap = ProcDir::Id(self.tid).open("pagemap")?;
        let page_size = page_size();

        let mut ranges: Vec<Range<u64>> = Vec::new();
        let mut page = addresses.start;
        while page < addresses.end {
            let count = PAGEMAP_ENTRIES_PER_READ.min((addresses.end - page).div_ceil(page_size));
            let mut entries = vec![0; count as usize * PAGEMAP_ENTRY_BYTES];
            pagemap.read_exact_at(&mut entries, page / page_size * PAGEMAP_ENTRY_BYTES as u64)?;

            for entry in entries.as_chunks::<PAGEMAP_ENTRY_BYTES>().0 {
                let next_page = page + page_size;
                if u64::from_ne_bytes(*entry) & PRESENT_OR_SWAPPED != 0 {
                    match ranges.last_mut() {
                        Some(last) if last.end == page => last.end = next_page,
                        _ => ranges.push(page..next_page),
                    }
                }
                page = next_page;
            }
        }
        Ok(ranges)
    }
}

pub(super) fn page_size() -> u64 {
    rustix::param::page_size() as u64
}
