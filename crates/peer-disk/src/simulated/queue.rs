//! The syncs that have begun and are waiting for their answers.

use std::collections::{HashMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use peer_seccomp::{Answer, Listener, Notification};

use super::journal::Ticket;
use crate::os::{Effect, FileLength};

/// A system call that the seccomp filter has suspended.
#[derive(Clone)]
pub(super) struct SuspendedCall {
    pub(super) listener: Arc<Listener>,
    pub(super) notification: Notification,
    /// For `fsync` and `fdatasync`: the file, and its length when the call was received.
    pub(super) length_on_arrival: Option<FileLength>,
}

impl SuspendedCall {
    /// Returns whether the caller was still waiting.
    pub(super) fn answer(&self, answer: Answer) -> bool {
        self.listener.answer(&self.notification, answer)
    }

    /// Whether the caller still waits for an answer. It does not after a kill, or after a signal
    /// has interrupted the call.
    pub(super) fn is_waiting(&self) -> bool {
        self.listener.is_waiting(&self.notification)
    }
}

/// A suspended system call that syncs something on this disk.
pub(super) struct PendingSync {
    pub(super) call: SuspendedCall,
    pub(super) ticket: Ticket,
    /// What the call does besides syncing. These effects apply when it completes.
    pub(super) other_effects: Vec<Effect>,
    /// The synced file, relative to the peer's directory.
    pub(super) path: PathBuf,
    pub(super) began: Instant,
}

#[derive(Default)]
pub(super) struct SyncQueue {
    /// Oldest first.
    syncs: VecDeque<PendingSync>,
    /// When each thread began a sync that has not been answered. Before Linux 5.19, a signal
    /// interrupts a suspended call, and the thread makes the call again. A delay that started anew
    /// each time might never end.
    began_by_thread: HashMap<u32, Instant>,
}

impl SyncQueue {
    /// Adds a sync. If its thread has an unanswered sync, a signal has interrupted that one, and
    /// the new sync replaces it.
    pub(super) fn push(
        &mut self,
        call: &SuspendedCall,
        ticket: Ticket,
        other_effects: Vec<Effect>,
        path: PathBuf,
    ) {
        let tid = call.notification.tid;
        if self.began_by_thread.contains_key(&tid) {
            self.syncs.retain(|sync| sync.call.notification.tid != tid);
        }

        let began = *self.began_by_thread.entry(tid).or_insert_with(Instant::now);
        self.syncs.push_back(PendingSync {
            call: call.clone(),
            ticket,
            other_effects,
            path,
            began,
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.syncs.is_empty()
    }

    pub(super) fn oldest(&self) -> Option<&PendingSync> {
        self.syncs.front()
    }

    pub(super) fn take_oldest(&mut self) -> Option<PendingSync> {
        self.syncs.pop_front()
    }

    pub(super) fn take_all(&mut self) -> Vec<PendingSync> {
        self.syncs.drain(..).collect()
    }

    /// Answers a sync that was taken from the queue. Returns whether the caller was still waiting.
    pub(super) fn answer(&mut self, call: &SuspendedCall, answer: Answer) -> bool {
        let was_waiting = call.answer(answer);
        if !was_waiting {
            // Keep the thread's entry in `began_by_thread`. The thread may repeat the call, and its
            // delay must then count from the first attempt.
            return false;
        }

        let began = self.began_by_thread.remove(&call.notification.tid);
        began.is_some()
    }
}
