//! Reads the memory of another process while that process keeps running.

use std::fs::File;
use std::io;
use std::ops::{ControlFlow, Range};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use peer_base::util::sort;

use super::budget::Chunk;
use crate::os::ProcDir;

/// The size of one read, in bytes: `BLOCK` for reading a value and its surroundings, and `CHUNK`
/// for scanning a heap.
const BLOCK: usize = 1 << 10;
const CHUNK: usize = 256 << 10;
/// The number of page table entries that are read at once.
const PAGES: u64 = 16 << 10;

pub(super) struct Memory {
    pid: u32,
    file: File,
    /// An earlier copy of the heaps and stacks, sorted by address. Empty when reading the live
    /// process.
    copy: Vec<(u64, Arc<Chunk>)>,
}

impl Memory {
    pub(super) fn of(pid: u32) -> io::Result<Self> {
        Ok(Self {
            pid,
            file: ProcDir::for_pid(pid).open_memory()?,
            copy: Vec::new(),
        })
    }

    /// Returns how many bytes the heaps and stacks of the process use.
    pub(super) fn size(&self) -> u64 {
        self.heaps().iter().map(|(used, _)| used).sum()
    }

    /// Copies the heaps and stacks. Returns `None` if the total size of all copies would exceed
    /// `ceiling`. Chunks that are unchanged since the `earlier` copy are shared with it.
    pub(super) fn copied(self, ceiling: u64, earlier: Option<&Self>) -> Option<Self> {
        let (mut copy, earlier) = (Vec::new(), earlier.map_or(&[][..], |earlier| &earlier.copy));
        let scanned = self.scan(&mut |start, bytes| {
            if bytes.is_empty() {
                return ControlFlow::Continue(());
            }
            let old = earlier
                .binary_search_by_key(&start, |(start, _)| *start)
                .ok()
                .map(|at| &earlier[at].1);
            let same = old.filter(|old| old.bytes() == bytes).cloned();
            let Some(chunk) = same.or_else(|| Chunk::of(bytes, ceiling).map(Arc::new)) else {
                return ControlFlow::Break(());
            };
            copy.push((start, chunk));
            ControlFlow::Continue(())
        });
        sort::by_key(&mut copy, |(start, _)| *start);
        scanned.is_continue().then_some(Self { copy, ..self })
    }

    /// Returns a view of the memory in which the bytes at `start + offset` are replaced with
    /// `garbage`.
    #[cfg(fuzzing)]
    pub(super) fn with_garbage(self, start: u64, offset: usize, garbage: &[u8]) -> Self {
        let mut bytes = vec![0; offset + garbage.len() + BLOCK];
        let _ = self.file.read_at(&mut bytes, start); // Zeroes are garbage, too.
        bytes[offset..][..garbage.len()].copy_from_slice(garbage);
        Self {
            copy: Chunk::of(&bytes, u64::MAX)
                .map(|chunk| (start, Arc::new(chunk)))
                .into_iter()
                .collect(),
            ..self
        }
    }

    /// Calls `visit` with the address and the bytes of each used part of all heaps and stacks,
    /// smallest mapping first. In a live process, `visit` also receives an empty slice before each
    /// batch of `PAGES` pages. It can therefore end the scan even within a large unused range.
    pub(super) fn scan(
        &self,
        visit: &mut dyn FnMut(u64, &[u8]) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if !self.copy.is_empty() {
            return self
                .copy
                .iter()
                .try_for_each(|(start, chunk)| visit(*start, chunk.bytes()));
        }
        let (mut buffer, page) = (vec![0; CHUNK], rustix::param::page_size() as u64);
        let table = ProcDir::for_pid(self.pid).open("pagemap").ok();
        for (_, heap) in self.heaps() {
            for first in (heap.start / page..heap.end / page).step_by(PAGES as usize) {
                visit(first * page, &[])?;
                for pages in used_pages(table.as_ref(), first..(first + PAGES).min(heap.end / page))
                {
                    for start in (pages.start * page..pages.end * page).step_by(CHUNK) {
                        let size = CHUNK.min((pages.end * page - start) as usize);
                        let size = self.file.read_at(&mut buffer[..size], start).unwrap_or(0);
                        visit(start, &buffer[..size])?;
                    }
                }
            }
        }
        ControlFlow::Continue(())
    }

    /// Returns the private anonymous mappings, each with the number of bytes in use.
    fn heaps(&self) -> Vec<(u64, Range<u64>)> {
        let text = ProcDir::for_pid(self.pid)
            .read_text("smaps")
            .unwrap_or_default();
        let heap = |before: &str, after: &str| {
            let (start, end) = before.rsplit('\n').next()?.split_once('-')?;
            let [start, end] = [start, end].map(|text| u64::from_str_radix(text, 16).ok());
            let kib = |name| {
                after
                    .split_once(name)?
                    .1
                    .split_whitespace()
                    .next()?
                    .parse::<u64>()
                    .ok()
            };
            let (used, range) = (
                (kib("\nRss:")? + kib("\nSwap:").unwrap_or(0)) << 10,
                start?..end?,
            );
            // Skip huge mappings, because a sanitizer reserves terabytes for its shadow memory.
            (used > 0 && range.end - range.start < 1 << 40).then_some((used, range))
        };
        let parts: Vec<&str> = text.split(" rw-p 00000000 00:00 ").collect();
        let mut heaps: Vec<_> = parts
            .windows(2)
            .filter_map(|pair| heap(pair[0], pair[1]))
            .collect();
        sort::by_key(&mut heaps, |(used, _)| *used);
        heaps
    }

    pub(super) fn reader(&self) -> Reader<'_> {
        Reader {
            memory: self,
            blocks: Vec::new(),
        }
    }

    fn block(&self, at: u64) -> Option<Vec<u8>> {
        let copied = self.copy[..self.copy.partition_point(|(start, _)| *start <= at)].last();
        if let Some(rest @ [_, ..]) =
            copied.and_then(|(start, chunk)| chunk.bytes().get((at - start) as usize..))
        {
            return Some(rest[..rest.len().min(BLOCK)].to_vec());
        }
        let mut block = vec![0; BLOCK];
        let size = self.file.read_at(&mut block, at).ok()?;
        block.truncate(size);
        Some(block)
    }
}

/// Returns the ranges of pages that are resident or swapped out. If the page table is unavailable,
/// returns all pages.
fn used_pages(table: Option<&File>, pages: Range<u64>) -> Vec<Range<u64>> {
    let mut entries = vec![0; (pages.end - pages.start) as usize * 8];
    if table.is_none_or(|table| table.read_exact_at(&mut entries, pages.start * 8).is_err()) {
        return vec![pages];
    }
    let (mut runs, mut start, mut page, mut rest) =
        (Vec::new(), pages.start, pages.start, &entries[..]);
    // The two highest bits of each entry indicate whether the page is resident or swapped out.
    while let [_, _, _, _, _, _, _, flags, more @ ..] = rest {
        if *flags >> 6 == 0 {
            if start < page {
                runs.push(start..page);
            }
            start = page + 1;
        }
        (page, rest) = (page + 1, more);
    }
    runs.push(start..page);
    runs
}

/// A caching reader, so that values close to each other need only one system call.
pub(super) struct Reader<'a> {
    memory: &'a Memory,
    blocks: Vec<(u64, Vec<u8>)>,
}

impl Reader<'_> {
    pub(super) fn word(&mut self, at: u64) -> Option<u64> {
        self.number(at, 8)
    }

    /// Reads an unsigned integer of `size` bytes. For a wider integer, returns the low 8 bytes.
    pub(super) fn number(&mut self, at: u64, size: u64) -> Option<u64> {
        let read = |(start, bytes): &(u64, Vec<u8>)| match (
            size,
            bytes.get(at.wrapping_sub(*start) as usize..)?,
        ) {
            (1, &[a, ..]) => Some(a.into()),
            (2, &[a, b, ..]) => Some(u16::from_le_bytes([a, b]).into()),
            (4, &[a, b, c, d, ..]) => Some(u32::from_le_bytes([a, b, c, d]).into()),
            (8.., &[a, b, c, d, e, f, g, h, ..]) => {
                Some(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
            }
            _ => None,
        };
        if let Some(number) = self.blocks.iter().rev().find_map(read) {
            return Some(number);
        }
        let start = at - at % 128;
        self.blocks.push((start, self.memory.block(start)?));
        read(self.blocks.last()?)
    }
}
