//! Whether the kernel has killed processes because memory ran out.

use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

use crate::os;

/// The maximum age of the cached count of out-of-memory kills that is used when a peer starts.
const MAX_CACHE_AGE: Duration = Duration::from_secs(1);

/// The cached count of out-of-memory kills, and the time at which it was read.
static CACHED_COUNT: Mutex<Option<(Instant, u64)>> = Mutex::new(None);

/// Returns how many processes the kernel has killed on this machine for lack of memory. Many peers
/// may start at once, so the count is cached for up to [`MAX_CACHE_AGE`].
pub(super) fn cached_count() -> u64 {
    count_with_max_age(MAX_CACHE_AGE)
}

/// Whether the kernel's count of out-of-memory kills now exceeds `before`.
pub(super) fn count_exceeds(before: u64) -> bool {
    before < count_with_max_age(Duration::ZERO)
}

fn count_with_max_age(age: Duration) -> u64 {
    let mut last = CACHED_COUNT.lock();
    match *last {
        Some((at, killed)) if at.elapsed() < age => killed,
        _ => {
            let killed = os::out_of_memory_kills();
            *last = Some((Instant::now(), killed));
            killed
        }
    }
}
