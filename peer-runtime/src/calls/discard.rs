//! Recognizes the handles of `hold_all` that a test discards at once.
//!
//! The compiler warns of a discarded `Remote`, but not of a discarded `Vec` of them.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// A test that has kept its handles for longer may have used their objects without a call, for
/// example over TCP. This time can only excuse a drop.
const MAX_LIFETIME: Duration = Duration::from_millis(1);

thread_local! {
    static SENT_CALLS: Cell<u64> = const { Cell::new(0) };
}

/// Records that the calling thread sends a call or a cast.
pub(super) fn count_call() {
    SENT_CALLS.set(SENT_CALLS.get() + 1);
}

/// The moment at which the test has received a handle.
pub(super) struct HandOver {
    at: Instant,
    sent_calls: u64,
}

impl HandOver {
    pub(super) fn now() -> Self {
        Self {
            at: Instant::now(),
            sent_calls: SENT_CALLS.get(),
        }
    }

    /// Whether the test seems to have done nothing since.
    pub(super) fn is_last_event(&self) -> bool {
        self.sent_calls == SENT_CALLS.get() && self.at.elapsed() < MAX_LIFETIME
    }
}
