//! The memory budget shared by all heap copies that this process takes.

use std::sync::atomic::{AtomicU64, Ordering};

use rustix::process::{Resource, getrlimit};

use crate::os::ProcDir;

/// The maximum total size of all heap copies, in bytes.
pub(super) const TOTAL: u64 = 128 << 20;

/// The number of bytes that must remain free below this process's memory limits (`RLIMIT_DATA` and
/// `RLIMIT_AS`). Nothing is copied if less memory is left, because a failed allocation in a test
/// would abort the process.
const SPARE: u64 = 4 * TOTAL;

static USED: AtomicU64 = AtomicU64::new(0);

/// A piece of a heap copy. It counts against the budget until it is dropped.
pub(super) struct Chunk(Vec<u8>);

impl Chunk {
    /// Copies `bytes`. Returns `None` if the total size of all copies would exceed `ceiling`, or if
    /// the allocation fails.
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

/// Returns how many more bytes may be copied, given that all copies together are limited to
/// `ceiling` bytes.
pub(super) fn left(ceiling: u64) -> u64 {
    let is_near = |(resource, field): (Resource, &str)| {
        getrlimit(resource)
            .current
            .is_some_and(|limit| own_usage(field).is_none_or(|used| used + SPARE > limit))
    };
    if [(Resource::Data, "VmData"), (Resource::As, "VmSize")]
        .into_iter()
        .any(is_near)
    {
        return 0;
    }
    ceiling.saturating_sub(USED.load(Ordering::Relaxed))
}

fn own_usage(field: &str) -> Option<u64> {
    ProcDir::Own.status().ok()?.bytes(field)
}
