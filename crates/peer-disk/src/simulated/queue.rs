//! The syncs that have begun and are waiting for their answers.

use std::collections::{HashMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use peer_seccomp::{Answer, Listener, Notification};

use super::journal::Ticket;
use crate::os::{Effect, InodeId};

/// A suspended system call.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) listener: Arc<Listener>,
    pub(super) notification: Notification,
    /// The file that the call syncs, and its length when the call was received.
    pub(super) length: Option<(InodeId, u64)>,
}

impl Call {
    /// Returns whether the caller was still waiting.
    pub(super) fn answer(&self, answer: Answer) -> bool {
        self.listener.answer(&self.notification, answer)
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.listener.is_waiting(&self.notification)
    }
}

/// A suspended system call that syncs something on this disk.
pub(super) struct PendingSync {
    pub(super) call: Call,
    pub(super) ticket: Ticket,
    /// What the call does besides syncing. These effects apply when it completes.
    pub(super) effects: Vec<Effect>,
    pub(super) path: PathBuf,
    pub(super) since: Instant,
}

#[derive(Default)]
pub(super) struct Queue {
    syncs: VecDeque<PendingSync>,
    /// When each thread began a sync that has not been answered. Before Linux 5.19, a signal
    /// interrupts a suspended call, and the thread makes the call again. A delay that started anew
    /// each time might never end.
    unanswered: HashMap<u32, Instant>,
}

impl Queue {
    pub(super) fn push(
        &mut self,
        call: &Call,
        ticket: Ticket,
        effects: Vec<Effect>,
        path: PathBuf,
    ) {
        let tid = call.notification.tid;
        if self.unanswered.contains_key(&tid) {
            self.syncs
                .retain(|interrupted| interrupted.call.notification.tid != tid);
        }
        let since = *self.unanswered.entry(tid).or_insert_with(Instant::now);
        self.syncs.push_back(PendingSync {
            call: call.clone(),
            ticket,
            effects,
            path,
            since,
        });
    }

    pub(super) fn oldest(&self) -> Option<&PendingSync> {
        self.syncs.front()
    }

    pub(super) fn pop(&mut self) -> Option<PendingSync> {
        self.syncs.pop_front()
    }

    /// Returns whether the caller was still waiting.
    pub(super) fn answer(&mut self, call: &Call, answer: Answer) -> bool {
        call.answer(answer) && self.unanswered.remove(&call.notification.tid).is_some()
    }
}
