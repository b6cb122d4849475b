//! The memory that all heap copies of this process share.

use std::sync::atomic::{AtomicU64, Ordering};

use rustix::process::{Resource, getrlimit};

use crate::os::Inspected;

/// The most bytes of all copies.
pub(super) const TOTAL: u64 = 128 << 20;

/// Nearer to a memory limit, nothing is copied: the next allocation of a test could fail, and that aborts the process.
const SPARE: u64 = 4 * TOTAL;

static USED: AtomicU64 = AtomicU64::new(0);

/// A part of a copy. It counts against the budget until it is dropped.
pub(super) struct Chunk(Vec<u8>);

impl Chunk {
    /// `None` if all copies would have more than `ceiling` bytes, or if the allocation fails.
    pub(super) fn of(bytes: &[u8], ceiling: u64) -> Option<Self> {
        let mut copy = Vec::new();
        copy.try_reserve_exact(bytes.len()).ok()?;
        let size = bytes.len() as u64;
        if USED.fetch_add(size, Ordering::Relaxed) + size > ceiling {
            USED.fetch_sub(size, Ordering::Relaxed);
            return None;
        }
        copy.extend_from_slice(bytes);
        Some(Self(copy))
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        USED.fetch_sub(self.0.len() as u64, Ordering::Relaxed);
    }
}

/// How many more bytes may be copied, if all copies may have `ceiling` bytes.
pub(super) fn left(ceiling: u64) -> u64 {
    let is_near = |(resource, field): (Resource, &str)| {
        getrlimit(resource).current.is_some_and(|limit| own_usage(field).is_none_or(|used| used + SPARE > limit))
    };
    if [(Resource::Data, "\nVmData:"), (Resource::As, "\nVmSize:")].into_iter().any(is_near) {
        return 0;
    }
    ceiling.saturating_sub(USED.load(Ordering::Relaxed))
}

fn own_usage(field: &str) -> Option<u64> {
    let status = Inspected::own().status().ok()?;
    Some(status.split_once(field)?.1.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}
