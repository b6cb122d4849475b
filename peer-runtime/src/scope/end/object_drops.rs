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

use crate::verdicts::owner::ObjectDrop;

/// How long a drop waits for the test to return.
const MAX_DELAY: Duration = Duration::from_millis(200);

/// The drops that the code of one test has asked for, and that are not sent yet.
#[derive(Clone, Default)]
pub(crate) struct DelayedDrops(Arc<Mutex<DelayState>>);

#[derive(Default)]
struct DelayState {
    drops: Vec<ObjectDrop>,
    /// When the first of `drops` was added.
    first_added_at: Option<Instant>,
    has_timer: bool,
    /// Whether the test has returned, so that the drops wait for its report, however long it takes.
    awaits_report: bool,
}

impl DelayedDrops {
    pub(crate) fn add(&self, object_drop: ObjectDrop) {
        let mut state = self.0.lock();
        state.drops.push(object_drop);
        state.first_added_at.get_or_insert_with(Instant::now);

        if !std::mem::replace(&mut state.has_timer, true) {
            io_thread::spawn(self.clone().send_when_due());
        }
    }

    async fn send_when_due(self) {
        loop {
            let age = {
                let mut state = self.0.lock();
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
        let mut state = self.0.lock();
        state.awaits_report = !state.drops.is_empty();
    }

    /// Whether [`Self::keep_for_report`] has kept drops that are not sent yet.
    pub(crate) fn awaits_report(&self) -> bool {
        self.0.lock().awaits_report
    }

    /// Sends the drops, unless the test has returned. Its other threads may still make calls then.
    pub(crate) fn send_unless_kept(&self) {
        let mut state = self.0.lock();
        if !state.awaits_report {
            state.send();
        }
    }

    /// Sends the drops in any case.
    pub(crate) fn send(&self) {
        self.0.lock().send();
    }
}

impl DelayState {
    /// The caller holds the lock meanwhile, so the call of another thread cannot overtake the
    /// drops.
    fn send(&mut self) {
        self.first_added_at = None;
        self.awaits_report = false;
        for object_drop in self.drops.drain(..) {
            object_drop();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn only_the_report_ends_the_wait_for_it() {
        let (dropped, was_dropped) = mpsc::channel();
        let drops = DelayedDrops::default();
        // Without `add`, no timer can send the drop before it is kept.
        let object_drop = Box::new(move || dropped.send(()).unwrap());
        drops.0.lock().drops.push(object_drop);

        drops.keep_for_report();
        drops.send_unless_kept();
        assert!(was_dropped.try_recv().is_err());

        drops.send();
        assert!(was_dropped.try_recv().is_ok());
    }
}
