//! Limits how many nodes run at once. Each node takes a slot of this run, and one that all runs of this user share.
//!
//! Nothing waits for shared slots while it holds some, so runs cannot deadlock. A group with a `weight` reserves the
//! slots for itself and everything below it in one step. Tests and groups below it take their slots from that
//! reservation alone.

use std::sync::Arc;

use super::cancel::{Cancel, Subscription};
use crate::resources::slots::{self, Wait};
use crate::util::mutex::{Condvar, Mutex};

/// Grants the slots of a run or of a group's reservation. Only one thread asks for slots, so it decides the order.
#[derive(Clone)]
pub(super) struct Limiter(Arc<Shared>);

struct Shared {
    capacity: u32,
    used: Mutex<u32>,
    changed: Condvar,
    cancel: Cancel,
    /// The slots of the reservation, which include shared ones. `None` for a run.
    reservation: Option<Permit>,
}

/// Slots that a test, a hook or a group holds.
pub(super) struct Permit {
    limiter: Limiter,
    slots: u32,
    _user_slots: Option<slots::Taken>,
}

impl Limiter {
    /// Creates the limiter of a run with `capacity` slots. After an interrupt it grants none, and the subscription ends
    /// all waits.
    pub(super) fn of_run(capacity: u32, cancel: &Cancel) -> (Self, Subscription) {
        let limiter = Self::new(capacity, cancel, None);
        let shared = Arc::clone(&limiter.0);
        let subscription = cancel.subscribe(move || {
            // A thread that checked before the interrupt held this lock. It is waiting by now, and wakes up.
            drop(shared.used.lock());
            shared.changed.notify_all();
            slots::cancel_all();
        });
        (limiter, subscription)
    }

    fn new(capacity: u32, cancel: &Cancel, reservation: Option<Permit>) -> Self {
        let (used, changed, cancel) = (Mutex::default(), Condvar::new(), cancel.clone());
        Self(Arc::new(Shared { capacity, used, changed, cancel, reservation }))
    }

    /// Waits for the slots of a test or a hook. Returns `None` once the run is interrupted. Calls `on_wait` when the
    /// wait for other runs gets long.
    pub(super) fn acquire(&self, weight: u32, on_wait: &mut dyn FnMut(&Wait)) -> Option<Permit> {
        let Shared { capacity, used, changed, cancel, reservation } = &*self.0;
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

    /// Reserves `all` slots for a group of this `weight` and everything below it. Returns the limiter that grants the
    /// slots to what is below.
    pub(super) fn reserve(&self, weight: u32, all: u32, on_wait: &mut dyn FnMut(&Wait)) -> Option<Self> {
        let permit = self.acquire(all, on_wait)?;
        // With too few slots, everything below still runs, one after the other.
        let capacity = permit.slots.saturating_sub(weight).max(1);
        Some(Self::new(capacity, &self.0.cancel, Some(permit)))
    }
}

impl Permit {
    /// Whether it holds all slots, so that nothing else can run.
    pub(super) fn is_everything(&self) -> bool {
        let Shared { capacity, reservation, .. } = &*self.limiter.0;
        self.slots >= *capacity && reservation.as_ref().is_none_or(Self::is_everything)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        *self.limiter.0.used.lock() -= self.slots;
        self.limiter.0.changed.notify_all();
    }
}
