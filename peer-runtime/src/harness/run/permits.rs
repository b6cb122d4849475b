//! Limits how many nodes run at once. Each node occupies one of this run's slots, and one of the slots that all runs of
//! this user share.
//!
//! No test or group waits for shared slots while it already holds some, so runs cannot deadlock. A group with a
//! `weight` reserves the slots for itself and for everything nested in it in one step. Nested tests and groups acquire
//! their slots only from that reservation.

use std::sync::Arc;

use peer_base::util::mutex::{Condvar, Mutex};

use super::cancel::{Cancel, Subscription};
use crate::resources::slots::{self, Wait};

/// Grants the slots of a run, or of a group's reservation. Only one thread requests slots, so they are granted in the
/// order of its requests.
#[derive(Clone)]
pub(super) struct Limiter(Arc<LimiterState>);

struct LimiterState {
    capacity: u32,
    used: Mutex<u32>,
    changed: Condvar,
    cancel: Cancel,
    /// For a group's limiter, the permit for the reserved slots, including the shared slots. `None` for the limiter of
    /// a run.
    reservation: Option<Permit>,
}

/// Slots that a test, a hook or a group holds.
pub(super) struct Permit {
    limiter: Limiter,
    slots: u32,
    _user_slots: Option<slots::Taken>,
}

impl Limiter {
    /// Creates the limiter of a run with `capacity` slots. After an interrupt, the limiter grants no more slots, and
    /// the returned subscription wakes all waiting threads.
    pub(super) fn of_run(capacity: u32, cancel: &Cancel) -> (Self, Subscription) {
        let limiter = Self::new(capacity, cancel, None);
        let shared = Arc::clone(&limiter.0);
        let subscription = cancel.subscribe(move || {
            // Acquire the lock first. A thread that checked for an interrupt just before this one is then already
            // waiting, and cannot miss the notification.
            drop(shared.used.lock());
            shared.changed.notify_all();
            slots::cancel_all();
        });
        (limiter, subscription)
    }

    fn new(capacity: u32, cancel: &Cancel, reservation: Option<Permit>) -> Self {
        let (used, changed, cancel) = (Mutex::default(), Condvar::new(), cancel.clone());
        Self(Arc::new(LimiterState { capacity, used, changed, cancel, reservation }))
    }

    /// Waits for the slots that a test or a hook needs. Returns `None` once the run is interrupted. Calls `on_wait` if
    /// other runs hold the shared slots for a long time.
    pub(super) fn acquire(&self, weight: u32, on_wait: &mut dyn FnMut(&Wait)) -> Option<Permit> {
        let LimiterState { capacity, used, changed, cancel, reservation } = &*self.0;
        let slots = weight.clamp(1, *capacity);
        let mut used = used.lock();
        while !cancel.is_interrupted() && *used + slots > *capacity {
            used = changed.wait(used);
        }
        if cancel.is_interrupted() {
            return None;
        }
        *used += slots;
        drop(used);
        let mut permit = Permit { limiter: self.clone(), slots, _user_slots: None };
        if reservation.is_none() {
            permit._user_slots = Some(slots::take_for(weight, on_wait)?);
        }
        Some(permit)
    }

    /// Reserves `all` slots for a group and everything nested in it. The group itself uses `weight` of them. Returns a
    /// limiter that grants the remaining slots to the nested tests and groups.
    pub(super) fn reserve(&self, weight: u32, all: u32, on_wait: &mut dyn FnMut(&Wait)) -> Option<Self> {
        let permit = self.acquire(all, on_wait)?;
        // Leave at least one slot, so that the nested tests still run, one after the other, if slots are scarce.
        let capacity = permit.slots.saturating_sub(weight).max(1);
        Some(Self::new(capacity, &self.0.cancel, Some(permit)))
    }
}

impl Permit {
    /// Whether this permit holds all slots, so that nothing else can run.
    pub(super) fn is_everything(&self) -> bool {
        let LimiterState { capacity, reservation, .. } = &*self.limiter.0;
        self.slots >= *capacity && reservation.as_ref().is_none_or(Self::is_everything)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        *self.limiter.0.used.lock() -= self.slots;
        self.limiter.0.changed.notify_all();
    }
}
