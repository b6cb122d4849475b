//! An in-memory copy of a file's content. Pages of zeros use no memory, and a clone shares its
//! pages with the original.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::SystemTime;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The size of a page, which a power loss keeps or loses as a whole.
pub const PAGE: u64 = 4096;
pub const PAGE_BYTES: usize = PAGE as usize;
static ZEROS: [u8; PAGE_BYTES] = [0; PAGE_BYTES];
/// The maximum number of pages in a chunk. Clones and comparisons handle an unchanged chunk in one
/// step.
const CHUNK: u64 = 256;

type Chunk = Vec<Option<Arc<[u8]>>>;

/// All bytes beyond the length are zero.
#[derive(Clone, Default)]
pub struct Content {
    length: u64,
    chunks: Arc<BTreeMap<u64, Arc<Chunk>>>,
    stored_pages: u64,
    pub(crate) modified: Option<SystemTime>,
}

impl Content {
    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    /// Returns the memory that the pages use, in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.stored_pages * PAGE
    }

    /// Returns a whole page, padded with zeros.
    pub(crate) fn page(&self, number: u64) -> &[u8] {
        let chunk = self.chunks.get(&(number / CHUNK));
        chunk
            .and_then(|chunk| chunk.get((number % CHUNK) as usize)?.as_deref())
            .unwrap_or(&ZEROS)
    }

    /// Returns the part of a page that lies within the file.
    pub(crate) fn bytes(&self, number: u64) -> &[u8] {
        &self.page(number)[..self.length.saturating_sub(number * PAGE).min(PAGE) as usize]
    }

    /// Overwrites the start of a page, as far as it lies within the file. Returns whether the page
    /// has changed.
    pub fn write(&mut self, number: u64, bytes: &[u8]) -> bool {
        let old = self.bytes(number);
        let count = old.len().min(bytes.len());
        if old[..count] == bytes[..count] {
            return false;
        }
        match count {
            PAGE_BYTES => self.store(number, &bytes[..count]),
            _ => self.store(
                number,
                &[&bytes[..count], &self.page(number)[count..]].concat(),
            ),
        }
        true
    }

    fn store(&mut self, number: u64, page: &[u8]) {
        let chunk = Arc::make_mut(
            Arc::make_mut(&mut self.chunks)
                .entry(number / CHUNK)
                .or_default(),
        );
        let index = (number % CHUNK) as usize;
        chunk.resize(chunk.len().max(index + 1), None);
        let old = std::mem::replace(&mut chunk[index], (page != ZEROS).then(|| page.into()));
        self.stored_pages =
            self.stored_pages + u64::from(chunk[index].is_some()) - u64::from(old.is_some());
        while chunk.pop_if(|last| last.is_none()).is_some() {}
    }

    /// Returns the numbers of the pages in `range` that are not all zeros.
    pub(crate) fn stored(&self, range: Range<u64>) -> impl Iterator<Item = u64> {
        let Range { start, end } = range;
        self.chunks
            .range(start / CHUNK..=end.max(start) / CHUNK)
            .flat_map(move |(key, chunk)| {
                let first = key * CHUNK;
                (start.max(first)..end.min(first + chunk.len() as u64))
                    .filter(move |number| chunk[(number - first) as usize].is_some())
            })
    }

    /// Fills a range of pages with zeros.
    pub(crate) fn clear(&mut self, range: Range<u64>) {
        for number in Vec::from_iter(self.stored(range)) {
            self.store(number, &ZEROS);
        }
    }

    pub fn set_length(&mut self, length: u64) {
        if length < std::mem::replace(&mut self.length, length) {
            let last = length / PAGE;
            let rest = self.bytes(last).to_vec();
            self.clear(last..u64::MAX);
            self.write(last, &rest);
        }
    }

    /// Returns the numbers of the pages whose bytes within this file differ from the same bytes of
    /// `older`.
    pub(crate) fn changed_since(&self, older: &Self) -> Vec<u64> {
        let keys: BTreeSet<u64> = self
            .chunks
            .keys()
            .chain(older.chunks.keys())
            .copied()
            .collect();
        let candidates = keys.into_iter().flat_map(|key| {
            let count = match (self.chunks.get(&key), older.chunks.get(&key)) {
                (Some(new), Some(old)) if Arc::ptr_eq(new, old) => 0,
                (new, old) => new
                    .into_iter()
                    .chain(old)
                    .map(|chunk| chunk.len())
                    .max()
                    .unwrap_or(0),
            };
            key * CHUNK..key * CHUNK + count as u64
        });
        candidates
            .filter(|number| !older.page(*number).starts_with(self.bytes(*number)))
            .collect()
    }
}

/// Serializes a slice in one piece, and not byte by byte.
struct Bytes<'a>(&'a [u8]);

impl Serialize for Bytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl Serialize for Content {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let pages: Vec<_> = self
            .stored(0..u64::MAX)
            .map(|number| (number, Bytes(self.page(number))))
            .collect();
        // Serde refuses times before 1970.
        (
            self.length,
            self.modified.filter(|time| *time >= SystemTime::UNIX_EPOCH),
            pages,
        )
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Content {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (length, modified, pages): (u64, _, Vec<(u64, &[u8])>) =
            Deserialize::deserialize(deserializer)?;
        let mut content = Self {
            length,
            modified,
            ..Self::default()
        };
        for (number, page) in pages {
            if number >= length.div_ceil(PAGE) || page.len() != PAGE_BYTES {
                return Err(de::Error::custom("a page does not fit its file"));
            }
            content.write(number, page);
        }
        Ok(content)
    }
}
