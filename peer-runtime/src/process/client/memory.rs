//! Whether the kernel has killed processes because memory ran out.

use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

use crate::os;

/// The maximum age of the cached count of out-of-memory kills that is used when a peer starts.
const MEMORY_SEEN: Duration = Duration::from_secs(1);

/// The cached count of out-of-memory kills, and the time at which it was read.
static LAST: Mutex<Option<(Instant, u64)>> = Mutex::new(None);

/// Returns how many processes the kernel has killed on this machine for lack of memory. Many peers
/// may start at once, so the count is cached for up to [`MEMORY_SEEN`].
pub(super) fn killed() -> u64 {
    within(MEMORY_SEEN)
}

/// Whether the kernel's count of out-of-memory kills now exceeds `before`.
pub(super) fn has_run_out(before: u64) -> bool {
    before < within(Duration::ZERO)
}

fn within(age: Duration) -> u64 {
    let mut last = LAST.lock();
    match *last {
        Some((at, killed)) if at.elapsed() < age => killed,
        _ => {
            let killed = os::out_of_memory_kills();
            *last = Some((Instant::now(), killed));
            killed
        }
    }
}
