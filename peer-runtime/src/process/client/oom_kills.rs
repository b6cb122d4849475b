//! Whether the kernel has killed processes because memory ran out.

use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

use crate::os;

/// The maximum age of the cached count of out-of-memory kills that is used when a peer starts.
const MAX_CACHE_AGE: Duration = Duration::from_secs(1);

struct CachedCount {
    kills: u64,
    read_at: Instant,
}

static CACHED_COUNT: Mutex<Option<CachedCount>> = Mutex::new(None);

/// Returns how many processes the kernel has killed on this machine for lack of memory. Many peers
/// may start at once, so the count is cached for up to [`MAX_CACHE_AGE`].
pub(super) fn cached_count() -> u64 {
    count_with_max_age(MAX_CACHE_AGE)
}

/// Whether the kernel's count of out-of-memory kills now exceeds `before`.
pub(super) fn count_exceeds(before: u64) -> bool {
    before < count_with_max_age(Duration::ZERO)
}

fn count_with_max_age(max_age: Duration) -> u64 {
    let mut cache = CACHED_COUNT.lock();
    if let Some(cached) = &*cache
        && cached.read_at.elapsed() < max_age
    {
        return cached.kills;
    }

    let kills = os::out_of_memory_kills();
    *cache = Some(CachedCount {
        kills,
        read_at: Instant::now(),
    });
    kills
}
