//! Cancels the calls that share an object, when the origin gives them up.
//!
//! The drop of a future destroys the evidence of where it hung. So the node first copies the stack
//! of that wait. It keeps one such copy for each function, and finds the source location only if
//! the origin asks for it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use peer_base::util::mutex::Mutex;

use super::async_call::CallProbe;
use super::objects;
use crate::protocol::wire::closure::ObjectId;
use crate::protocol::wire::message::WaitingFunction;

type Canceller = Box<dyn FnOnce()>;

thread_local! {
    /// The calls of this thread that can be cancelled, by their numbers.
    static CANCELLERS: RefCell<BTreeMap<u64, Canceller>> = const { RefCell::new(BTreeMap::new()) };
}

/// Where the last cancelled call of each function has waited.
static LAST_WAITS: Mutex<BTreeMap<String, Arc<LazyLocation>>> = Mutex::new(BTreeMap::new());

type LazyLocation =
    LazyLock<Option<WaitingFunction>, Box<dyn FnOnce() -> Option<WaitingFunction> + Send>>;

/// Sets what cancels the call `seq`. Call this on the thread of its object.
pub(super) fn register(seq: u64, cancel: Canceller) {
    CANCELLERS.with_borrow_mut(|cancellers| cancellers.insert(seq, cancel));
}

/// Returns what cancels the call `seq`, which can then no longer be cancelled.
pub(super) fn unregister(seq: u64) -> Option<Canceller> {
    CANCELLERS.with_borrow_mut(|cancellers| cancellers.remove(&seq))
}

/// Cancels the call `seq` on the object `id`, unless it has ended. This is a job of the object's
/// thread, so it is done before any later call of that object begins.
pub(super) fn request(id: ObjectId, seq: u64) {
    let Some(thread) = objects::existing_thread_of(id) else {
        return;
    };
    thread.run(move || {
        if let Some(cancel) = unregister(seq) {
            cancel();
        }
    });
}

pub(super) fn record_wait(function: &str, wait: CallProbe) {
    let location = LazyLocation::new(Box::new(|| wait.describe()));
    LAST_WAITS
        .lock()
        .insert(function.to_owned(), Arc::new(location));
}

/// Returns where the last cancelled call of each function has waited. This is slow.
pub(super) fn locations() -> Vec<WaitingFunction> {
    let waits: Vec<_> = LAST_WAITS.lock().values().cloned().collect();
    waits
        .iter()
        .filter_map(|wait| LazyLock::force(wait).clone())
        .collect()
}
