//! Keeps a copy of a file up to date. With the option `incremental_syncs`, it reads only a part of
//! a large file.
//!
//! The disk does not see writes, but every ordinary write leaves its page in the page cache. So the
//! mirror evicts the file from that cache now and then, and afterwards reads only the pages that
//! have come back. Dirty flags could not tell this, because the kernel clears them whenever it
//! writes pages back. At any sign that something else has emptied the cache, the mirror reads the
//! whole file. But it misses an eviction of only a part of the file.
//!
//! `cachestat` reports the pages that are cached, and those that the kernel has reclaimed since.
//! The filter reports the calls that bypass the cache or punch holes, and counters and witness
//! pages reveal most other evictions. A missed eviction would blame the server for lost data, so
//! `incremental_syncs` is not the default.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use crate::crash::{Content, PAGE, PAGE_BYTES};
use crate::os::{Inode, Mapping, PageCache, Tripwire, cache_purges, next_data};

/// The maximum total size of the files on one disk, in bytes.
pub(super) const CAPACITY: u64 = 2 << 30;
/// The number of pages in one read from the page cache, and in one read from the real disk.
const BLOCK: u64 = 16;
const DIRECT_BLOCK: u64 = 1024;
/// A block is read repeatedly until two reads agree, but at most this many times. A single read
/// could race with a write and see a half-written sector, which a real disk never stores.
const READS: usize = 8;
/// A file with fewer pages is always read as a whole.
const SMALL_FILE: u64 = 128;
/// How many unchanged pages must have been read before an eviction is worth its disk I/O.
const LEAST_WASTE: u64 = 4096;
/// Finding one range of cached pages takes about as long as reading this many pages.
const RANGE_COST: u64 = 8;
const WITNESSES: u64 = 3;

#[derive(Default)]
pub(super) struct Mirror {
    content: Content,
    /// While this is set and intact, each page outside the page cache is a hole or equals its page
    /// in `content`.
    eviction: Option<Eviction>,
    /// The effort that was spent on unchanged pages since the last eviction, in pages.
    waste: u64,
    /// The number of successive evictions that freed few pages, or that followed a reading of the
    /// whole file. The kernel does not evict mapped pages.
    futile_evictions: u32,
}

/// How the node may have changed a file without leaving a page in the page cache.
#[derive(Clone, Copy, Default)]
pub(super) struct Habits {
    pub(super) bypasses_cache: bool,
    pub(super) punches: bool,
}

/// The means to notice that something else has removed pages from the cache since the mirror's own
/// eviction.
struct Eviction {
    purges: u64,
    /// Pages that the mirror has put into the cache. They vanish if another process evicts the
    /// file.
    witnesses: Vec<u64>,
    /// The number of the file's last page at the previous reading, and a tripwire in that page.
    end: (u64, Tripwire),
}

impl Eviction {
    /// Returns the pages that may have been written since the eviction, or `None` if these are
    /// unknown. `data` has the pages that are no holes, at least from the previous last page on.
    fn used_pages(
        &mut self,
        file: &File,
        cache: PageCache<'_>,
        data: &[Range<u64>],
        last: u64,
    ) -> Option<Vec<Range<u64>>> {
        let (old_last, moved) = (self.end.0, (last != self.end.0).then(|| end_of(file, last)));
        let mut used = cache.used(0..old_last).ok()?;
        used.extend(
            data.iter()
                .filter(|range| range.end > old_last)
                .map(|range| range.start.max(old_last)..range.end),
        );
        let is_intact = self.witnesses.iter().all(|page| cache.contains(*page))
            && cache_purges() == Some(self.purges)
            && !self.end.1.is_tripped();
        if let Some(end) = moved {
            self.end = end?;
        }
        is_intact.then_some(used)
    }
}

fn end_of(file: &File, last: u64) -> Option<(u64, Tripwire)> {
    Some((last, Tripwire::new(file, last * PAGE)?))
}

impl Mirror {
    /// Returns the current content of the file. Fails if the copy would need more than `room`
    /// bytes.
    pub(super) fn read(&mut self, inode: &Inode, room: u64, habits: Habits) -> io::Result<Content> {
        let (eviction, length, size) = (
            self.eviction.take(),
            self.content.length(),
            self.content.size(),
        );
        let (file, metadata) = (inode.open_to_read()?, inode.metadata()?);
        self.content.set_length(metadata.len());
        self.content.modified = metadata.modified().ok();
        let pages = metadata.len().div_ceil(PAGE);
        // Only a punch or a truncation makes a hole of data, and the eviction's tripwire notices a
        // truncation.
        let first = eviction
            .as_ref()
            .filter(|_| !habits.punches)
            .map_or(0, |it| it.end.0);
        let data = clear_holes(&mut self.content, &file, first)?;
        // The kernel caches pages in groups. A truncation or a new hole in a group can remove all
        // of it from the cache.
        let eviction = eviction.filter(|_| metadata.len() >= length && self.content.size() == size);
        let cache = (!habits.bypasses_cache && pages >= SMALL_FILE)
            .then(|| PageCache::of(&file))
            .flatten();
        let used = cache.zip(eviction).and_then(|(cache, mut it)| {
            Some((it.used_pages(&file, cache, &data, pages - 1)?, Some(it)))
        });
        let (ranges, eviction) = match used {
            Some(used) => used,
            None if first == 0 => (data, None),
            None => (clear_holes(&mut self.content, &file, 0)?, None),
        };
        let purges =
            cache.and_then(|_| eviction.as_ref().map(|it| it.purges).or_else(cache_purges));
        // Read-ahead would bring more evicted pages back with each call.
        let mapping = eviction
            .as_ref()
            .and_then(|_| Mapping::new(&file, metadata.len()));
        let changed = read_cached(&mut self.content, &file, mapping, &ranges, room)?;
        // Another thread may have truncated the file meanwhile.
        self.content
            .set_length(metadata.len().min(inode.metadata()?.len()));
        let current = self.content.clone();
        self.eviction = eviction;
        if let Some((cache, purges)) = cache.zip(purges)
            && self.add_waste(&ranges, changed)
        {
            // After a failure, the next call reads the whole file.
            let end = end_of(&file, pages - 1);
            // The new tripwire knows nothing of a truncation during this reading.
            let end = end.filter(|_| {
                !self
                    .eviction
                    .as_ref()
                    .is_some_and(|old| old.end.1.is_tripped())
            });
            let witnesses = self.evict(inode, cache, ranges).ok();
            self.eviction = end.zip(witnesses).map(|(end, witnesses)| Eviction {
                purges,
                witnesses,
                end,
            });
        }
        Ok(current)
    }

    /// Makes the next call of `read` read the whole file.
    pub(super) fn distrust(&mut self) {
        self.eviction = None;
    }

    /// Counts the unchanged pages of one reading. Returns whether an eviction is due.
    fn add_waste(&mut self, ranges: &[Range<u64>], changed: u64) -> bool {
        let cost = total(ranges) + ranges.len() as u64 * RANGE_COST;
        self.waste += cost.saturating_sub(changed);
        self.waste >= LEAST_WASTE.max(2 * cost) << self.futile_evictions.min(10)
    }

    /// Removes `ranges` from the page cache. Returns the new witnesses.
    fn evict(
        &mut self,
        inode: &Inode,
        cache: PageCache<'_>,
        mut ranges: Vec<Range<u64>>,
    ) -> io::Result<Vec<u64>> {
        (self.waste, self.futile_evictions) = (0, self.futile_evictions + 1);
        // A partial last page must stay. An append may have added bytes to it that lie beyond the
        // copy.
        let whole_pages = self.content.length() / PAGE;
        ranges
            .iter_mut()
            .for_each(|range| range.end = range.end.min(whole_pages).max(range.start));
        let direct = inode.open_to_read_uncached()?;
        cache.evict(&ranges)?;
        // The node may have written to these pages since they were read, and the eviction has
        // erased the sign of that.
        let mut buffer = vec![0; (DIRECT_BLOCK.min(total(&ranges)) as usize + 1) * PAGE_BYTES];
        let aligned = buffer.as_ptr().addr().wrapping_neg() % PAGE_BYTES;
        for block in blocks(&ranges, DIRECT_BLOCK) {
            let bytes = &mut buffer[aligned..][..size(&block)];
            direct.read_exact_at(bytes, block.start * PAGE)?;
            store(&mut self.content, block.start, bytes);
        }
        if self.eviction.is_some() && total(&cache.used(0..whole_pages)?) <= total(&ranges) / 2 {
            self.futile_evictions = 0;
        }
        let file = inode.open_to_read()?;
        let witnesses = (1..=WITNESSES).map(|nth| whole_pages * nth / (WITNESSES + 1));
        witnesses
            .map(|page| file.read_exact_at(&mut [0], page * PAGE).map(|()| page))
            .collect()
    }
}

/// Returns the bytes of a file up to the length of `older`. The result shares its unchanged pages
/// with `older`.
pub(super) fn read_over(older: &Content, inode: &Inode) -> io::Result<Content> {
    let (mut content, file) = (older.clone(), inode.open_to_read()?);
    content.set_length(older.length().min(inode.metadata()?.len()));
    let data = clear_holes(&mut content, &file, 0)?;
    read_cached(&mut content, &file, None, &data, CAPACITY)?;
    Ok(content)
}

/// Clears the pages from `first` on that are holes in the file. Returns the other pages from there
/// on.
fn clear_holes(content: &mut Content, file: &File, first: u64) -> io::Result<Vec<Range<u64>>> {
    let (mut data, mut next) = (Vec::new(), first);
    while let Some(bytes) =
        next_data(file, next * PAGE)?.filter(|bytes| bytes.start < content.length())
    {
        content.clear(next..bytes.start / PAGE);
        next = bytes.end.min(content.length()).div_ceil(PAGE);
        data.push(bytes.start / PAGE..next);
    }
    content.clear(next..u64::MAX);
    Ok(data)
}

/// Copies ranges of pages. Returns how many pages have changed.
fn read_cached(
    content: &mut Content,
    file: &File,
    mapping: Option<Mapping>,
    ranges: &[Range<u64>],
    room: u64,
) -> io::Result<u64> {
    let (mut buffer, mut changed) = (vec![0; BLOCK as usize * PAGE_BYTES], 0);
    for block in blocks(ranges, BLOCK) {
        let (bytes, offset) = (&mut buffer[..size(&block)], block.start * PAGE);
        for _ in 0..READS {
            // After a concurrent truncation the read is short. The copy keeps its other bytes until
            // it gets the new length.
            let mapped = mapping
                .as_ref()
                .and_then(|mapping| mapping.read_at(bytes, offset));
            let length = mapped.map_or_else(|| file.read_at(bytes, offset), Ok)?;
            match store(content, block.start, &bytes[..length]) {
                0 => break,
                count => changed += count,
            }
        }
        if content.size() > room {
            return Err(io::Error::other(format!(
                "the node's files exceed {} GiB",
                CAPACITY >> 30
            )));
        }
    }
    Ok(changed)
}

/// Returns how many pages have changed.
fn store(content: &mut Content, first: u64, bytes: &[u8]) -> u64 {
    (first..)
        .zip(bytes.chunks(PAGE_BYTES))
        .map(|(page, bytes)| u64::from(content.write(page, bytes)))
        .sum()
}

fn size(pages: &Range<u64>) -> usize {
    (pages.end - pages.start) as usize * PAGE_BYTES
}

fn blocks(ranges: &[Range<u64>], size: u64) -> impl Iterator<Item = Range<u64>> {
    ranges.iter().flat_map(move |range| {
        range
            .clone()
            .step_by(size as usize)
            .map(move |at| at..range.end.min(at + size))
    })
}

fn total(ranges: &[Range<u64>]) -> u64 {
    ranges.iter().map(|range| range.end - range.start).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each round fills one hole of a sparse file. `waste` counts the pages and the ranges that a
    /// reading has visited.
    #[test]
    fn the_effort_of_a_reading_follows_the_change_where_the_page_cache_is_known() {
        let path = std::env::current_exe()
            .unwrap()
            .with_file_name(format!("mirror-{}", std::process::id()));
        let file = File::create_new(&path).unwrap();
        let inode = Inode::at(&path).unwrap().unwrap();
        std::fs::remove_file(&path).unwrap();
        (0..=1000).for_each(|nth| file.write_all_at(&[1; PAGE_BYTES], 4 * nth * PAGE).unwrap());
        let (mut mirror, mut least) = (Mirror::default(), u64::MAX);
        for page in (0..40).map(|nth| 100 * nth + 2) {
            file.write_all_at(&[2], page * PAGE).unwrap();
            let before = mirror.waste;
            assert_eq!(
                mirror
                    .read(&inode, CAPACITY, Habits::default())
                    .unwrap()
                    .page(page)[0],
                2
            );
            least = least.min(
                mirror
                    .waste
                    .checked_sub(before)
                    .filter(|effort| *effort > 0)
                    .unwrap_or(u64::MAX),
            );
        }
        assert_eq!(least < 1000, PageCache::of(&file).is_some(), "{least}");
    }
}
