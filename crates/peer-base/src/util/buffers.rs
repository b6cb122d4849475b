//! Reuses large byte buffers.
//!
//! Allocators return large blocks to the kernel. Each new large buffer therefore costs one page
//! fault per page, which takes longer than transferring the buffer's bytes. This library cannot
//! tune the allocator, which belongs to the program under test.
//!
//! So this module keeps a small pool of buffers, and frees it when there are no more large
//! messages. Recycling is optional: dropping a buffer is correct, but slower.

use std::time::Duration;

use super::mutex::Mutex;
use super::threads;

/// The size from which a buffer counts as large. Smaller buffers are not pooled.
pub const LARGE_SIZE: usize = 64 << 10;
/// The maximum total capacity of the pooled buffers, in bytes.
const MAX_POOLED_BYTES: usize = 64 << 20;
/// A reused buffer may be at most this many times larger than needed, since a message may hold on
/// to it for a long time.
const MAX_OVERSIZE_FACTOR: usize = 32;
/// The pool is freed after it has been unused for this long.
const IDLE_TIMEOUT: Duration = Duration::from_millis(250);

static POOL: Mutex<BufferPool> = Mutex::new(BufferPool::EMPTY);

struct BufferPool {
    /// Empty buffers, the smallest first.
    buffers: Vec<Vec<u8>>,
    /// Whether a buffer was recycled since the last check of [`free_when_idle`].
    was_used: bool,
    /// Whether a thread runs [`free_when_idle`].
    has_cleanup_thread: bool,
}

impl BufferPool {
    const EMPTY: Self = Self {
        buffers: Vec::new(),
        was_used: false,
        has_cleanup_thread: false,
    };

    /// Removes the largest suitable buffer from the pool. Larger is better, since the message may
    /// keep growing.
    fn take(&mut self, needed: usize) -> Option<Vec<u8>> {
        let fitting = needed..=needed.saturating_mul(MAX_OVERSIZE_FACTOR);
        let index = self
            .buffers
            .iter()
            .rposition(|buffer| fitting.contains(&buffer.capacity()))?;
        Some(self.buffers.remove(index))
    }

    /// Keeps `buffer` for reuse, or drops it if the pool has no room for it.
    fn add(&mut self, mut buffer: Vec<u8>) {
        self.was_used = true;
        let pooled_bytes: usize = self.buffers.iter().map(Vec::capacity).sum();
        if pooled_bytes + buffer.capacity() > MAX_POOLED_BYTES {
            return;
        }

        buffer.clear();
        let index = self
            .buffers
            .partition_point(|other| other.capacity() <= buffer.capacity());
        self.buffers.insert(index, buffer);
    }
}

/// Prepares `buffer` for `more` additional bytes, if they would make it grow to a large size. Its
/// contents move to a pooled buffer when one fits. A small buffer is left to grow by itself.
pub fn reserve(buffer: &mut Vec<u8>, more: usize) {
    let needed = buffer.len() + more;
    if needed <= buffer.capacity() || needed < LARGE_SIZE {
        return;
    }

    let Some(mut larger) = POOL.lock().take(needed) else {
        // Add a margin, so that the buffer can later be reused for the same payload with a longer
        // header.
        buffer.reserve(more + LARGE_SIZE);
        return;
    };

    larger.extend_from_slice(buffer);
    let smaller = std::mem::replace(buffer, larger);
    recycle(smaller);
}

/// Like `Vec::extend_from_slice`, but uses the pool if `buffer` becomes large.
pub fn extend(buffer: &mut Vec<u8>, bytes: &[u8]) {
    reserve(buffer, bytes.len());
    buffer.extend_from_slice(bytes);
}

/// Extends `buffer` with zeros to `length` bytes. This avoids `Vec::resize`, which writes one byte
/// at a time in unoptimized builds.
pub fn grow(buffer: &mut Vec<u8>, length: usize) {
    const ZEROS: &[u8] = &[0; 4096];
    reserve(buffer, length.saturating_sub(buffer.len()));
    while buffer.len() < length {
        let count = ZEROS.len().min(length - buffer.len());
        buffer.extend_from_slice(&ZEROS[..count]);
    }
}

/// Like `to_vec`, but uses the pool for a large copy.
pub fn copy(bytes: &[u8]) -> Vec<u8> {
    if bytes.len() < LARGE_SIZE {
        return bytes.to_vec();
    }
    let mut buffer = Vec::new();
    extend(&mut buffer, bytes);
    buffer
}

/// Empties a long-lived buffer, and recycles its allocation if that is large.
pub fn clear(buffer: &mut Vec<u8>) {
    if buffer.capacity() > LARGE_SIZE {
        recycle(std::mem::take(buffer));
    }
    buffer.clear();
}

/// Drops a buffer, or keeps it for reuse if it is large.
pub fn recycle(buffer: Vec<u8>) {
    if buffer.capacity() <= LARGE_SIZE {
        return;
    }

    let mut pool = POOL.lock();
    if !pool.has_cleanup_thread {
        pool.has_cleanup_thread = threads::spawn("peer-buffers", free_when_idle).is_ok();
    }
    // Without that thread, nothing would free a pooled buffer.
    if pool.has_cleanup_thread {
        pool.add(buffer);
    }
}

/// The cleanup thread. Frees the pool and ends once no buffer was recycled for [`IDLE_TIMEOUT`].
fn free_when_idle() {
    loop {
        let mut pool = POOL.lock();
        if !pool.was_used {
            *pool = BufferPool::EMPTY;
            return;
        }
        pool.was_used = false;
        drop(pool);

        // A spurious wake-up is harmless: it only frees the buffers sooner.
        std::thread::park_timeout(IDLE_TIMEOUT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_reused_empty_and_only_where_it_fits() {
        let mut pool = BufferPool::EMPTY;
        let buffer = vec![7; 4 << 20];
        let address = buffer.as_ptr();
        pool.add(buffer);

        assert_eq!(pool.take(5 << 20), None);
        assert_eq!(pool.take(LARGE_SIZE), None);
        let reused = pool.take(1 << 20).unwrap();
        assert_eq!((reused.as_ptr(), reused.len()), (address, 0));
    }

    #[test]
    fn the_pool_is_bounded() {
        let mut pool = BufferPool::EMPTY;
        for _ in 0..9 {
            pool.add(Vec::with_capacity(MAX_POOLED_BYTES / 4));
        }
        assert_eq!(pool.buffers.len(), 4);
    }
}
