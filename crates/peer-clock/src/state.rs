//! The state of one clock, which the test's requests and the node's system calls share.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, MutexGuard, Weak};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_seccomp::Listener;

use crate::deadlines::members::Members;
use crate::deadlines::timeouts::Limit;
use crate::deadlines::timers::Timers;
use crate::deadlines::unskipped::Alarms;
use crate::deadlines::waits::{Need, Wait};
use crate::errand::Errands;
use crate::escapes;
use crate::formula::Formula;
use crate::interface::{Injected, Observer};
use crate::os::page::Pages;
use crate::os::time;
use crate::readers::Readers;

pub(crate) struct Shared {
    pub(crate) readers: Arc<Readers>,
    pub(crate) errands: Arc<Errands>,
    turn: Mutex<()>,
    /// Held by the thread whose turn is next, so that the steps of a run cannot starve it.
    queue: Mutex<()>,
    pub(crate) state: Mutex<State>,
    /// Wakes the thread that ends the waits.
    bell: mpsc::SyncSender<()>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) formula: Formula,
    pub(crate) members: Members,
    pub(crate) timers: Timers,
    /// Whether a timerfd has ever asked to be cancelled by a jump.
    pub(crate) has_cancellable: bool,
    pub(crate) alarms: Alarms,
    pub(crate) listener: Weak<Listener>,
    /// When the thread that ends the waits wakes next.
    planned: Option<i64>,
}

impl Shared {
    pub(crate) fn new(observer: Observer) -> io::Result<Arc<Self>> {
        let ((bell, rings), readers) = (mpsc::sync_channel(1), Readers::new(Pages::new()?));
        let (errands, (turn, queue, state)) = (Errands::new(observer), Default::default());
        let shared = Arc::new(Self {
            readers,
            errands,
            turn,
            queue,
            state,
            bell,
        });
        let (clock, mut pause) = (Arc::downgrade(&shared), Duration::MAX);
        threads::spawn("peer-clock", move || {
            while rings.recv_timeout(pause) != Err(RecvTimeoutError::Disconnected) {
                let next = clock
                    .upgrade()
                    .and_then(|clock| clock.attend(&mut clock.state.lock(), false));
                pause = next.map_or(Duration::MAX, |at| {
                    Duration::from_nanos((at - time::monotonic()).max(0) as u64)
                });
            }
        })?;
        Ok(shared)
    }

    /// Waits for the right to freeze or change the clock.
    pub(crate) fn turn(&self) -> MutexGuard<'_, ()> {
        let _next = self.queue.lock();
        self.turn.lock()
    }

    /// Replaces the formula, and moves the deadlines of the node as a change of a real clock does.
    /// `stays` selects the earlier faults that the new formula contains.
    pub(crate) fn change(
        &self,
        state: &mut State,
        make: impl FnOnce(Formula) -> Formula,
        stays: impl Fn(&Injected) -> bool,
    ) {
        let State {
            formula,
            members,
            timers,
            ..
        } = state;
        let before = std::mem::replace(formula, self.readers.publish(|| make(*formula), stays));
        let (now, is_skip) = (time::monotonic(), formula.skipped != before.skipped);
        if timers.follow(formula, now, |pid| {
            self.errands.unfollowed(pid, escapes::closed_timer(true))
        }) || members.waits(|wait| wait.timed.is_wall()).next().is_some()
        {
            self.readers.pages.mark_read(!formula.is_true());
        }
        members
            .threads
            .values_mut()
            .flat_map(|it| &mut it.wait)
            .for_each(|wait| wait.follow(formula, now));
        self.attend(state, is_skip);
        let _ = self.bell.try_send(()); // It may have been rung already.
    }

    /// Makes sure that the waits are attended to at this time.
    pub(crate) fn plan(&self, state: &mut State, at: i64) {
        if state.planned.is_none_or(|planned| at < planned) {
            state.planned = Some(at);
            let _ = self.bell.try_send(()); // It may have been rung already.
        }
    }

    /// Hands to the tracer the waits that need it now. Returns when the next one does.
    fn attend(&self, state: &mut State, is_skip: bool) -> Option<i64> {
        let now = time::monotonic();
        // After a signal or a pause, a countdown would go on with the kernel's own remaining time.
        let is_urgent = |wait: &Wait| {
            matches!(wait.need(now), Need::EndNow | Need::Prolong)
                || is_skip && matches!(wait.timed.limit, Limit::Countdown(_))
        };
        for (tid, wait) in state.members.waits(is_urgent) {
            let errand = self.errands.begin(tid, None);
            if wait.need(now) == Need::Prolong {
                wait.prolong(errand)
            } else {
                wait.shorten(errand, now)
            }
        }
        let waits = state
            .members
            .threads
            .values()
            .flat_map(|thread| &thread.wait);
        state.planned = waits
            .filter(|wait| matches!(wait.need(now), Need::EndAt(_)))
            .map(|wait| wait.due)
            .min();
        state.planned
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.readers.close();
    }
}
