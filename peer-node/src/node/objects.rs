//! The objects that this node keeps for the origin's `Remote` handles.
//!
//! An object stays on one thread. Each of its calls is a task there, which first locks the object.
//! Calls that take `&T` share that lock. The lock is fair, and tasks start in order, so calls get the
//! object in the order of their arrival.
//!
//! `peer-inspect` recognises a running destructor by the name of [`run_destructor`].

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use peer_base::util::mutex::Mutex;

use super::local_threads::{self, ThreadLease};
use crate::diag::panic;
use crate::protocol::wire::closure::{ObjectId, ObjectSlot};

type SharedSlot = Arc<tokio::sync::RwLock<ObjectSlot>>;

/// The thread of each object.
static THREADS: Mutex<BTreeMap<ObjectId, ThreadLease>> = Mutex::new(BTreeMap::new());

thread_local! {
    /// The objects of this thread.
    static SLOTS: RefCell<BTreeMap<ObjectId, SharedSlot>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns the thread of an object. The first call for an id chooses it.
pub(super) fn thread_of(id: ObjectId) -> Result<ThreadLease, String> {
    let mut threads = THREADS.lock();
    if let Some(thread) = threads.get(&id) {
        return Ok(Arc::clone(thread));
    }

    let thread = local_threads::lease()?;
    threads.insert(id, Arc::clone(&thread));
    Ok(thread)
}

pub(super) fn existing_thread_of(id: ObjectId) -> Option<ThreadLease> {
    THREADS.lock().get(&id).cloned()
}

/// Returns the slot of an object. Call this on the object's thread.
pub(super) fn slot_of(id: ObjectId) -> SharedSlot {
    SLOTS.with_borrow_mut(|slots| Arc::clone(slots.entry(id).or_default()))
}

/// Drops an object once its earlier calls have ended, forgets its id, and then calls `on_dropped`.
pub(super) fn drop_after_calls(id: ObjectId, on_dropped: impl FnOnce() + Send + 'static) {
    let Some(thread) = THREADS.lock().remove(&id) else {
        on_dropped();
        return;
    };

    let lease = Arc::clone(&thread);
    thread.run(move || {
        let slot = SLOTS.with_borrow_mut(|slots| slots.remove(&id));
        tokio::task::spawn_local(async move {
            let object = slot.unwrap_or_default().write().await.take();
            // A destructor cannot yield. If it used up tokio's budget for this task in an executor
            // of its own, it would spin for ever.
            tokio::task::unconstrained(async { lease.while_busy(|| run_destructor(object)) }).await;
            on_dropped();
        });
    });
}

#[inline(never)]
fn run_destructor(object: ObjectSlot) {
    // The panic of a destructor is printed, and the origin reads it on the console.
    panic::ignore_panic(|| drop(object));
}
