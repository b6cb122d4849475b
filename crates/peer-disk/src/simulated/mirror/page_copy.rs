//! Copies pages from a real file into a [`FileContent`]. All ranges are in pages.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use crate::crash::{FileContent, PAGE_BYTES, PAGE_SIZE};
use crate::os::{Inode, Mapping, next_data_range};

/// The maximum total size of the files on one disk, in bytes.
pub(crate) const DISK_CAPACITY: u64 = 2 << 30;

/// The number of pages in one read from the page cache.
const CACHED_BLOCK_PAGES: u64 = 16;

/// The number of pages in one read from the real disk.
const UNCACHED_BLOCK_PAGES: u64 = 1024;

/// A block is read repeatedly until two reads agree, but at most this many times. A single read
/// could race with a write and see a half-written sector, which a real disk never stores.
const MAX_READS_PER_BLOCK: usize = 8;

/// Returns the bytes of a file up to the length of `older`. The result shares its unchanged pages
/// with `older`.
pub(crate) fn read_over(older: &FileContent, inode: &Inode) -> io::Result<FileContent> {
    let file = inode.open_to_read()?;
    let mut content = older.clone();
    content.set_length(older.length().min(inode.metadata()?.len()));

    let data_ranges = clear_holes(&mut content, &file, 0)?;
    copy_cached(&mut content, &file, None, &data_ranges, DISK_CAPACITY)?;
    Ok(content)
}

/// Clears the pages from `first_page` on that are holes in the file. Returns the other pages from
/// there on.
pub(super) fn clear_holes(
    content: &mut FileContent,
    file: &File,
    first_page: u64,
) -> io::Result<Vec<Range<u64>>> {
    let mut data_ranges = Vec::new();
    let mut next_page = first_page;

    while let Some(bytes) = next_data_range(file, next_page * PAGE_SIZE)? {
        // The node may have appended data since the copy got its length.
        if bytes.start >= content.length() {
            break;
        }

        let data_start = bytes.start / PAGE_SIZE;
        let data_end = bytes.end.min(content.length()).div_ceil(PAGE_SIZE);
        content.clear_pages(next_page..data_start);
        data_ranges.push(data_start..data_end);
        next_page = data_end;
    }

    content.clear_pages(next_page..u64::MAX);
    Ok(data_ranges)
}

/// Copies ranges of pages through the page cache, by `mapping` if there is one. Returns how many
/// pages have changed. Fails once `content` uses more than `max_bytes` of memory.
pub(super) fn copy_cached(
    content: &mut FileContent,
    file: &File,
    mapping: Option<Mapping>,
    ranges: &[Range<u64>],
    max_bytes: u64,
) -> io::Result<u64> {
    let mut buffer = vec![0; CACHED_BLOCK_PAGES as usize * PAGE_BYTES];
    let mut changed_pages = 0;

    for block in split_into_blocks(ranges, CACHED_BLOCK_PAGES) {
        let bytes = &mut buffer[..size_in_bytes(&block)];
        for _ in 0..MAX_READS_PER_BLOCK {
            // After a concurrent truncation the read is short. The copy keeps its other bytes until
            // it gets the new length.
            let length = read_at(file, mapping.as_ref(), bytes, block.start * PAGE_SIZE)?;
            let changed_in_block = write_pages(content, block.start, &bytes[..length]);
            if changed_in_block == 0 {
                break;
            }
            changed_pages += changed_in_block;
        }

        if content.memory_size() > max_bytes {
            let gibibytes = DISK_CAPACITY >> 30;
            let message = format!("the node's files exceed {gibibytes} GiB");
            return Err(io::Error::other(message));
        }
    }
    Ok(changed_pages)
}

/// Reads from the mapping, or from the file if that is impossible. Returns the number of bytes.
fn read_at(
    file: &File,
    mapping: Option<&Mapping>,
    buffer: &mut [u8],
    offset: u64,
) -> io::Result<usize> {
    let mapped_length = match mapping {
        Some(mapping) => mapping.read_at(buffer, offset),
        None => None,
    };
    match mapped_length {
        Some(length) => Ok(length),
        None => file.read_at(buffer, offset),
    }
}

/// Copies ranges of pages from the real disk. `file` must come from
/// [`Inode::open_to_read_uncached`].
pub(super) fn copy_uncached(
    content: &mut FileContent,
    file: &File,
    ranges: &[Range<u64>],
) -> io::Result<()> {
    // The reads need a buffer that is aligned to a page. One spare page leaves room for that.
    let block_pages = UNCACHED_BLOCK_PAGES.min(count_pages(ranges)) as usize;
    let mut allocation = vec![0; (block_pages + 1) * PAGE_BYTES];
    let padding = allocation.as_ptr().addr().wrapping_neg() % PAGE_BYTES;
    let buffer = &mut allocation[padding..];

    for block in split_into_blocks(ranges, UNCACHED_BLOCK_PAGES) {
        let bytes = &mut buffer[..size_in_bytes(&block)];
        file.read_exact_at(bytes, block.start * PAGE_SIZE)?;
        write_pages(content, block.start, bytes);
    }
    Ok(())
}

/// Writes `bytes` to successive pages. Returns how many pages have changed.
fn write_pages(content: &mut FileContent, first_page: u64, bytes: &[u8]) -> u64 {
    let mut changed_pages = 0;
    for (page, page_bytes) in (first_page..).zip(bytes.chunks(PAGE_BYTES)) {
        let has_changed = content.write_page(page, page_bytes);
        if has_changed {
            changed_pages += 1;
        }
    }
    changed_pages
}

/// Splits each range into parts of at most `block_pages` pages.
fn split_into_blocks(ranges: &[Range<u64>], block_pages: u64) -> impl Iterator<Item = Range<u64>> {
    ranges.iter().flat_map(move |range| {
        let starts = range.clone().step_by(block_pages as usize);
        starts.map(move |start| start..range.end.min(start + block_pages))
    })
}

fn size_in_bytes(pages: &Range<u64>) -> usize {
    (pages.end - pages.start) as usize * PAGE_BYTES
}

pub(super) fn count_pages(ranges: &[Range<u64>]) -> u64 {
    ranges.iter().map(|range| range.end - range.start).sum()
}
