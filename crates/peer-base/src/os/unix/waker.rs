//! A waker that reports when it is cloned.

use std::mem::ManuallyDrop;
use std::task::{Context, RawWaker, RawWakerVTable, Waker};

/// The state behind the observing waker's data pointer. It lives for the duration of one poll.
struct Observed<'a> {
    waker: &'a Waker,
    on_clone: &'a (dyn Fn() + Sync),
}

const TABLE: RawWakerVTable = RawWakerVTable::new(clone, wake_by_ref, wake_by_ref, |_| {});

/// Calls `poll` with a waker that calls `on_clone` whenever it is cloned. Each such clone is a
/// plain clone of `waker`.
pub fn poll_observed<T>(
    waker: &Waker,
    on_clone: &(dyn Fn() + Sync),
    poll: impl FnOnce(&mut Context<'_>) -> T,
) -> T {
    let observed = Observed { waker, on_clone };
    // SAFETY: the functions in `TABLE` keep the contract of `RawWaker`, also when other threads
    // clone the waker. `observed` outlives the waker, since the waker is only lent to `poll`.
    // Clones of the waker do not refer to `observed`.
    let waker = unsafe { Waker::from_raw(RawWaker::new((&raw const observed).cast(), &TABLE)) };
    poll(&mut Context::from_waker(&waker))
}

unsafe fn clone(data: *const ()) -> RawWaker {
    // SAFETY: a waker that uses `TABLE` always has a data pointer to a live `Observed`.
    let observed = unsafe { &*data.cast::<Observed<'_>>() };
    (observed.on_clone)();
    let clone = ManuallyDrop::new(observed.waker.clone());
    RawWaker::new(clone.data(), clone.vtable())
}

unsafe fn wake_by_ref(data: *const ()) {
    // SAFETY: as in `clone`.
    unsafe { &*data.cast::<Observed<'_>>() }.waker.wake_by_ref();
}
