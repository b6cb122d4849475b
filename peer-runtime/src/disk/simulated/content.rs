//! An in-memory copy of a file's content. Holes and all-zero blocks use no memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::SystemTime;

use crate::os::disk::{Inode, next_data};

/// The maximum total size of the files on one disk, in bytes.
pub(super) const CAPACITY: u64 = 2 << 30;
const BLOCK: usize = 64 << 10;
static ZEROS: [u8; BLOCK] = [0; BLOCK];
/// A block is read repeatedly until two reads agree, but at most this many times. A single read could race with a write
/// and see a half-written sector, which a real disk never stores.
const READS: usize = 8;

#[derive(Clone, Default)]
pub(super) struct Content {
    length: u64,
    /// The non-zero blocks, keyed by file offset. Only the last block of a file is shorter than [`BLOCK`].
    blocks: BTreeMap<u64, Arc<[u8]>>,
    modified: Option<SystemTime>,
}

/// How a file differs from its copy.
pub(super) struct Difference {
    /// The offsets of the blocks in the copy whose content differs from the file.
    blocks: Vec<u64>,
    /// The number of bytes that were appended or changed.
    pub(super) written: u64,
    /// The number of bytes that were removed by truncation.
    pub(super) truncated: u64,
}

impl Difference {
    pub(super) fn is_empty(&self) -> bool {
        self.written == 0 && self.truncated == 0
    }
}

impl Content {
    /// Returns the memory that this copy uses, in bytes.
    pub(super) fn size(&self) -> u64 {
        self.blocks.values().map(|block| block.len() as u64).sum()
    }

    /// Reads the file again, and returns a new copy that shares its unchanged blocks with `self`. Fails if the new copy
    /// would need more than `room` bytes.
    pub(super) fn updated(&self, inode: &Inode, room: u64) -> io::Result<Self> {
        self.read(inode, u64::MAX, room)
    }

    /// Copies the file, skipping the blocks that start at or after the offset `end`.
    fn read(&self, inode: &Inode, end: u64, mut room: u64) -> io::Result<Self> {
        let (file, metadata) = (inode.open_to_read()?, inode.metadata()?);
        let mut copy = Self { length: metadata.len(), blocks: BTreeMap::new(), modified: metadata.modified().ok() };
        let (mut buffer, mut offset) = (vec![0; BLOCK], 0);
        while let Some(data) = next_data(&file, offset)?.filter(|data| *data < copy.length.min(end)) {
            offset = data - data % BLOCK as u64;
            if let Some(block) = self.read_block(&file, offset, &mut buffer[..copy.block_length(offset)])? {
                let too_large = || io::Error::other(format!("the node's files exceed {} GiB", CAPACITY >> 30));
                room = room.checked_sub(block.len() as u64).ok_or_else(too_large)?;
                copy.blocks.insert(offset, block);
            }
            offset += BLOCK as u64;
        }
        // Another thread may have truncated the file meanwhile.
        copy.length = copy.length.min(inode.metadata()?.len());
        Ok(copy)
    }

    fn read_block(&self, file: &File, offset: u64, buffer: &mut [u8]) -> io::Result<Option<Arc<[u8]>>> {
        let mut block = self.blocks.get(&offset).cloned();
        for _ in 0..READS {
            let length = file.read_at(buffer, offset)?;
            buffer[length..].fill(0);
            let read = Some(&*buffer).filter(|read| **read != ZEROS[..read.len()]);
            if read == block.as_deref() {
                break;
            }
            block = read.map(Arc::from);
        }
        Ok(block)
    }

    fn block_length(&self, offset: u64) -> usize {
        self.length.saturating_sub(offset).min(BLOCK as u64) as usize
    }

    fn block(&self, offset: u64) -> &[u8] {
        &self.blocks.get(&offset).map_or(&ZEROS[..], |block| block)[..self.block_length(offset)]
    }

    pub(super) fn compare(&self, inode: &Inode) -> io::Result<Difference> {
        let live = self.read(inode, self.length, CAPACITY)?;
        let offsets: BTreeSet<u64> = self.blocks.keys().chain(live.blocks.keys()).copied().collect();
        let blocks: Vec<u64> = offsets.into_iter().filter(|at| !live.block(*at).starts_with(self.block(*at))).collect();
        let changed = |at: &u64| self.block(*at).iter().zip(live.block(*at)).filter(|(old, new)| old != new).count();
        let written = blocks.iter().map(changed).sum::<usize>() as u64 + live.length.saturating_sub(self.length);
        Ok(Difference { blocks, written, truncated: self.length.saturating_sub(live.length) })
    }

    /// Makes the file equal to this copy.
    pub(super) fn write_back(&self, inode: &Inode, difference: &Difference) -> io::Result<()> {
        let file = inode.open_to_write()?;
        file.set_len(self.length)?;
        for offset in &difference.blocks {
            file.write_all_at(self.block(*offset), *offset)?;
        }
        self.modified.map_or(Ok(()), |modified| file.set_modified(modified))
    }
}
