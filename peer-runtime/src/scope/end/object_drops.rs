//! Delays the drops of objects in nodes, so that the report of a failure still finds them.
//!
//! A failing test drops its `Remote` handles before its report is made, and the destructors of
//! their objects could end the very wait that has failed it. Nothing tells such a drop from an
//! ordinary one, so each drop waits until the test shows that it goes on: by a call or a stop, or
//! by not returning for a moment. The end of the scope sends the rest, so no verdict depends on
//! that moment.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;

use crate::calls::drop_queue::DropQueue;
use crate::state::dropped_object::{DroppedObject, ObjectUsage};
use crate::verdicts::call_warning::ObjectProblem;
use crate::verdicts::incidents::Incidents;

/// How long a drop waits for the test to return.
const MAX_DELAY: Duration = Duration::from_millis(200);

/// The drops that the code of one test has asked for, and that are not sent yet.
#[derive(Clone)]
pub(crate) struct DelayedDrops {
    state: Arc<Mutex<DelayState>>,
    /// Where the drops go after their delay.
    pub(crate) queue: DropQueue,
    incidents: Arc<Incidents>,
}

#[derive(Default)]
struct DelayState {
    drops: Vec<DroppedObject>,
    /// When the first of `drops` was added.
    first_added_at: Option<Instant>,
    has_timer: bool,
    /// Whether the test has returned, so that the drops wait for its report, however long it takes.
    awaits_report: bool,
}

impl DelayedDrops {
    pub(crate) fn new(incidents: &Arc<Incidents>) -> Self {
        Self {
            state: Arc::default(),
            queue: DropQueue::new(Arc::clone(incidents)),
            incidents: Arc::clone(incidents),
        }
    }

    pub(crate) fn add(&self, object: DroppedObject) {
        let mut state = self.state.lock();
        state.drops.push(object);
        state.first_added_at.get_or_insert_with(Instant::now);

        if !std::mem::replace(&mut state.has_timer, true) {
            io_thread::spawn(self.clone().send_when_due());
        }
    }

    async fn send_when_due(self) {
        loop {
            let age = {
                let mut state = self.state.lock();
                match state.first_added_at {
                    Some(added_at) if !state.awaits_report => added_at.elapsed(),
                    _ => {
                        state.has_timer = false;
                        return;
                    }
                }
            };
            match MAX_DELAY.checked_sub(age) {
                Some(remaining) => io_thread::sleep(remaining).await,
                None => self.send_unless_kept(),
            }
        }
    }

    /// Keeps the drops so far until [`Self::send`], because the test has returned.
    pub(crate) fn keep_for_report(&self) {
        let mut state = self.state.lock();
        state.awaits_report = !state.drops.is_empty();
    }

    /// Whether [`Self::keep_for_report`] has kept drops that are not sent yet.
    pub(crate) fn awaits_report(&self) -> bool {
        self.state.lock().awaits_report
    }

    /// Whether [`Self::send_unless_kept`] would send a drop.
    pub(crate) fn has_unsent(&self) -> bool {
        let state = self.state.lock();
        !state.awaits_report && !state.drops.is_empty()
    }

    /// Sends the drops, unless the test has returned. Its other threads may still make calls then.
    pub(crate) fn send_unless_kept(&self) {
        let mut state = self.state.lock();
        if state.awaits_report {
            return;
        }

        for object in &state.drops {
            self.point_out_if_unused(object);
        }
        state.move_to(&self.queue);
    }

    /// A test that goes on may not know that it has dropped an object which needs no calls, such as
    /// a server.
    fn point_out_if_unused(&self, object: &DroppedObject) {
        let is_unused = matches!(object.usage, ObjectUsage::Unused | ObjectUsage::Discarded);
        if is_unused && !object.process.lifecycle.is_down() {
            object.process.console.note(&format!(
                "dropping the `{}` that was made at {}, because its last handle is gone",
                object.type_name, object.held_at
            ));
        }

        if object.usage == ObjectUsage::Discarded {
            self.incidents
                .raise_warning(object.warning(ObjectProblem::Discarded));
        }
    }

    /// Sends the drops in any case, because the test is over.
    pub(crate) fn send(&self) {
        self.state.lock().move_to(&self.queue);
        self.queue.hurry();
    }
}

impl DelayState {
    /// The caller holds the lock meanwhile, so the call of another thread cannot overtake the
    /// drops.
    fn move_to(&mut self, queue: &DropQueue) {
        self.first_added_at = None;
        self.awaits_report = false;
        for object in self.drops.drain(..) {
            queue.add_drop(object);
        }
    }
}
