//! Whether the kernel has killed processes because memory ran out.

use std::time::{Duration, Instant};

use crate::os;
use crate::util::mutex::Mutex;

/// How old the number of processes may be that the kernel has killed for lack of memory, when a peer starts.
const MEMORY_SEEN: Duration = Duration::from_secs(1);

/// When this process last asked, and the answer.
static LAST: Mutex<Option<(Instant, u64)>> = Mutex::new(None);

/// How many processes of this machine the kernel has killed for that. Many peers may start at once, so the answer may be
/// [`MEMORY_SEEN`] old.
pub(super) fn killed() -> u64 {
    within(MEMORY_SEEN)
}

/// Whether it has killed more than `before`.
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
