//! Ends the objects of a test in the order of their drops, and before the test's later calls.
//!
//! In one process, `drop` returns when the destructor has finished. The drop of a handle cannot
//! wait for its node: it may block the runtime that the destructor needs. So the drops join a
//! queue instead, and a call that finds the queue busy joins it, too. A task of the I/O thread takes
//! one step after the other.

use std::collections::VecDeque;
use std::sync::Arc;

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use tokio::sync::oneshot;

use super::destructor;
use crate::state::dropped_object::DroppedObject;
use crate::verdicts::incidents::Incidents;
use crate::verdicts::owner::{AfterDrops, PeerOwner};

#[derive(Clone)]
pub(crate) struct DropQueue {
    state: Arc<Mutex<QueueState>>,
    /// Receives the warnings about objects that do not end.
    incidents: Arc<Incidents>,
}

#[derive(Default)]
struct QueueState {
    steps: VecDeque<Step>,
    /// Whether the task is running. It may still be at its last step when `steps` is empty.
    is_busy: bool,
    /// Whether the drops no longer wait for the calls that use their objects.
    is_hurried: bool,
}

enum Step {
    Drop(DroppedObject),
    Work(AfterDrops),
}

impl DropQueue {
    pub(crate) fn new(incidents: Arc<Incidents>) -> Self {
        Self {
            state: Arc::default(),
            incidents,
        }
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.state.lock().is_busy
    }

    /// Whether a step has yet to begin.
    pub(crate) fn has_waiting_step(&self) -> bool {
        !self.state.lock().steps.is_empty()
    }

    pub(crate) fn add_drop(&self, object: DroppedObject) {
        self.add(Step::Drop(object));
    }

    pub(crate) fn add_work(&self, work: AfterDrops) {
        self.add(Step::Work(work));
    }

    /// Stops waiting for the calls that use dropped objects, until the queue is empty.
    pub(crate) fn hurry(&self) {
        let mut state = self.state.lock();
        state.is_hurried = state.is_busy;
    }

    fn add(&self, step: Step) {
        let mut state = self.state.lock();
        state.steps.push_back(step);
        if !std::mem::replace(&mut state.is_busy, true) {
            io_thread::spawn(self.clone().take_steps());
        }
    }

    async fn take_steps(self) {
        while let Some(step) = self.next_step() {
            match step {
                Step::Work(work) => work(),
                Step::Drop(object) => {
                    let is_hurried = || self.state.lock().is_hurried;
                    if let Some(problem) = destructor::run(&object, is_hurried).await {
                        self.incidents.raise_warning(object.warning(problem));
                    }
                }
            }
        }
    }

    /// Returns the next step, or marks the queue as idle.
    fn next_step(&self) -> Option<Step> {
        let mut state = self.state.lock();
        let step = state.steps.pop_front();
        if step.is_none() {
            state.is_busy = false;
            state.is_hurried = false;
        }
        step
    }

    /// Waits for the destructors of the objects so far, but not for calls that still use them.
    pub(crate) async fn finish(&self) {
        if self.is_busy() {
            self.hurry();
            PendingDrops::new(|work| self.add_work(work)).wait().await;
        }
    }
}

/// The drops that must finish before the caller ends or pauses a node. Create it on the caller's
/// thread, which knows its test. Then any thread can wait.
pub(crate) struct PendingDrops(Option<oneshot::Receiver<()>>);

impl PendingDrops {
    /// Ends the wait when the work that `enqueue` receives has run.
    fn new(enqueue: impl FnOnce(AfterDrops)) -> Self {
        let (turn_tx, turn_rx) = oneshot::channel();
        enqueue(Box::new(move || drop(turn_tx)));
        Self(Some(turn_rx))
    }

    /// The caller's drops. The wait does not include a call that still uses an object, because the
    /// stop may be what ends that call.
    pub(crate) fn before_stop(owner: &dyn PeerOwner) -> Self {
        if !owner.send_object_drops() {
            return Self(None);
        }
        owner.hurry_object_drops();
        Self::new(|work| owner.after_object_drops(work))
    }

    /// Like [`Self::before_stop`], if the test's own code injects the fault. There is no wait if
    /// only a running destructor is left, because the fault may aim at that.
    pub(crate) fn before_fault(owner: &dyn PeerOwner) -> Self {
        if owner.has_unsent_drops() && owner.errors_reach_test() {
            Self::before_stop(owner)
        } else {
            Self(None)
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) async fn wait(self) {
        if let Some(turn) = self.0 {
            // The drop of the sender is the signal.
            let _ = turn.await;
        }
    }
}
