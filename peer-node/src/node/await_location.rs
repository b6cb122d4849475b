//! Finds out where a future waits.
//!
//! A future that has to wait clones its waker, so that it can be woken later. This module polls the
//! future once more, and captures the stack when the future clones the waker. That stack shows the
//! source location of the wait.

use std::task::{Context, Poll, Waker};

use peer_base::diag::trace::UserTrace;
use peer_base::os;
use peer_base::util::mutex::Mutex;

use super::extension::{self, CapturedStack};

/// The stacks captured when a future cloned its waker.
pub struct WakerCloneStacks(Vec<CapturedStack>);

/// The maximum number of stacks captured in one poll.
const MAX_STACKS: usize = 32;

impl WakerCloneStacks {
    /// Returns where the future waits. For a `join!` or a `select!`, that is the first branch that
    /// waits.
    pub fn trace(self) -> Option<UserTrace> {
        self.0.into_iter().find_map(|resolve_stack| resolve_stack())
    }
}

/// Polls a future once more, and captures the stack each time that it clones the waker.
pub fn poll_capturing_stacks<T>(
    waker: &Waker,
    poll: impl FnOnce(&mut Context<'_>) -> Poll<T>,
) -> (Poll<T>, WakerCloneStacks) {
    let stacks = Mutex::new(Vec::new());
    let on_waker_clone = || {
        let mut stacks = stacks.lock();
        if stacks.len() < MAX_STACKS {
            stacks.push(extension::get().capture_stack());
        }
    };
    let polled = os::poll_observed(waker, &on_waker_clone, poll);

    let stacks = std::mem::take(&mut *stacks.lock());
    (polled, WakerCloneStacks(stacks))
}
