//! The memory budget shared by all heap copies that this process takes.

use std::sync::atomic::{AtomicU64, Ordering};

use rustix::process::{Resource, getrlimit};

use crate::os::ProcDir;

/// The maximum total size of all heap copies, in bytes.
pub(super) const MAX_TOTAL_BYTES: u64 = 128 << 20;

/// The number of bytes that must remain free below this process's memory limits (`RLIMIT_DATA` and
/// `RLIMIT_AS`). Nothing is copied if less memory is left, because a failed allocation in a test
/// would abort the process.
const MIN_FREE_BYTES: u64 = 4 * MAX_TOTAL_BYTES;

static USED_BYTES: AtomicU64 = AtomicU64::new(0);

/// A piece of a heap copy. It counts against the budget until it is dropped.
pub(super) struct Chunk(Vec<u8>);

impl Chunk {
    /// Copies `bytes`. Returns `None` if the total size of all copies would exceed `ceiling`, or if
    /// the allocation fails.
    pub(super) fn copy_of(bytes: &[u8], ceiling: u64) -> Option<Self> {
        let mut copy = Vec::new();
        copy.try_reserve_exact(bytes.len()).ok()?;

        let size = bytes.len() as u64;
        let used_before = USED_BYTES.fetch_add(size, Ordering::Relaxed);
        if used_before + size > ceiling {
            USED_BYTES.fetch_sub(size, Ordering::Relaxed);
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
        USED_BYTES.fetch_sub(self.0.len() as u64, Ordering::Relaxed);
    }
}

/// Returns how many more bytes may be copied, given that all copies together are limited to
/// `ceiling` bytes.
pub(super) fn remaining_bytes(ceiling: u64) -> u64 {
    if is_near_limit(Resource::Data, "VmData") || is_near_limit(Resource::As, "VmSize") {
        return 0;
    }
    ceiling.saturating_sub(USED_BYTES.load(Ordering::Relaxed))
}

/// Whether this process has too little room below its limit for `resource`, or cannot tell.
/// `usage_field` is the field of `/proc/self/status` that has the usage of that resource.
fn is_near_limit(resource: Resource, usage_field: &str) -> bool {
    let Some(limit) = getrlimit(resource).current else {
        return false;
    };
    own_usage(usage_field).is_none_or(|used| used + MIN_FREE_BYTES > limit)
}

fn own_usage(field: &str) -> Option<u64> {
    ProcDir::Own.status().ok()?.bytes(field)
}
