//! Limits how many nodes run at once. Each node needs a slot from each of two pools. One pool
//! belongs to this run. The other pool is shared by all runs of the same user.
//!
//! Runs cannot deadlock, because no test or group waits for shared slots while it already holds
//! some. To ensure this, a group with a `weight` reserves the slots for itself and for all its
//! contents in one step. Nested tests and groups acquire their slots only from that reservation,
//! even if other slots are free. Few suites would gain from using the free slots, and the scheduler
//! would be more complex.

use std::sync::Arc;

use peer_base::util::mutex::{Condvar, Mutex};
use peer_runtime::resources::slots::{self, SlotWait};

use super::cancel::{CancelToken, InterruptSubscription};

/// Grants the slots of a run, or of a group's reservation. They are granted in the order of the
/// requests, which come from the scheduler's thread and from campaigns.
#[derive(Clone)]
pub(super) struct SlotLimiter(Arc<LimiterState>);

struct LimiterState {
    capacity: u32,
    queue: Mutex<SlotQueue>,
    changed: Condvar,
    cancel: CancelToken,
    /// For a group's limiter, the permit for the reserved slots, including the shared slots. `None`
    /// for the limiter of a run.
    reservation: Option<SlotPermit>,
}

#[derive(Default)]
struct SlotQueue {
    used: u32,
    /// How many requests were made, and how many of them were granted.
    requested: u64,
    granted: u64,
}

/// Slots that a test, a hook or a group holds.
pub(crate) struct SlotPermit {
    limiter: SlotLimiter,
    slots: u32,
    _user_slots: Option<slots::HeldSlots>,
}

impl SlotLimiter {
    /// Creates the limiter of a run with `capacity` slots. After an interrupt, the limiter grants
    /// no more slots, and the returned subscription wakes all waiting threads.
    pub(super) fn for_run(capacity: u32, cancel: &CancelToken) -> (Self, InterruptSubscription) {
        let limiter = Self::new(capacity, cancel, None);
        let shared = Arc::clone(&limiter.0);
        let subscription = cancel.subscribe(move || {
            // Acquire the lock before notifying. Another thread may have checked for an interrupt
            // just before the interrupt came. Once the lock is free, that thread is waiting on the
            // condition variable, and cannot miss the notification.
            drop(shared.queue.lock());
            shared.changed.notify_all();
            slots::cancel_all();
        });
        (limiter, subscription)
    }

    fn new(capacity: u32, cancel: &CancelToken, reservation: Option<SlotPermit>) -> Self {
        let (queue, changed, cancel) = (Mutex::default(), Condvar::new(), cancel.clone());
        Self(Arc::new(LimiterState {
            capacity,
            queue,
            changed,
            cancel,
            reservation,
        }))
    }

    /// Waits for the slots that a test or a hook needs. Returns `None` once the run is interrupted.
    /// Calls `on_wait` if other runs hold the shared slots for a long time.
    pub(super) fn acquire(
        &self,
        weight: u32,
        on_wait: &mut dyn FnMut(&SlotWait),
    ) -> Option<SlotPermit> {
        let LimiterState {
            capacity,
            queue,
            changed,
            cancel,
            reservation,
        } = &*self.0;
        let slots = weight.clamp(1, *capacity);
        let mut queue = queue.lock();
        let ticket = queue.requested;
        queue.requested += 1;
        while !cancel.is_interrupted() && (queue.granted < ticket || queue.used + slots > *capacity)
        {
            queue = changed.wait(queue);
        }
        if cancel.is_interrupted() {
            return None;
        }
        queue.used += slots;
        queue.granted += 1;
        drop(queue);
        changed.notify_all();
        let mut permit = SlotPermit {
            limiter: self.clone(),
            slots,
            _user_slots: None,
        };
        if reservation.is_none() {
            permit._user_slots = Some(slots::acquire(weight, on_wait)?);
        }
        Some(permit)
    }

    /// Returns how many tests of this weight can run at once.
    pub(super) fn max_parallel_tests(&self, weight: u32) -> u32 {
        (self.0.capacity.min(slots::init_budget(None, 1)) / weight.max(1)).max(1)
    }

    /// Reserves slots for a group and its contents. `all` is the total number, and the group itself
    /// uses `weight` of them. Returns a limiter that grants the remaining slots to the nested tests
    /// and groups.
    pub(super) fn reserve(
        &self,
        weight: u32,
        all: u32,
        on_wait: &mut dyn FnMut(&SlotWait),
    ) -> Option<Self> {
        let permit = self.acquire(all, on_wait)?;
        // Leave at least one slot. Even if slots are scarce, the nested tests can then run one
        // after the other.
        let capacity = permit.slots.saturating_sub(weight).max(1);
        Some(Self::new(capacity, &self.0.cancel, Some(permit)))
    }
}

impl SlotPermit {
    /// Whether this permit holds all slots, so that nothing else can run.
    pub(super) fn holds_all_slots(&self) -> bool {
        let LimiterState {
            capacity,
            reservation,
            ..
        } = &*self.limiter.0;
        self.slots >= *capacity && reservation.as_ref().is_none_or(Self::holds_all_slots)
    }
}

impl Drop for SlotPermit {
    fn drop(&mut self) {
        self.limiter.0.queue.lock().used -= self.slots;
        self.limiter.0.changed.notify_all();
    }
}
