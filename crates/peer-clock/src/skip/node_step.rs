//! One step of a skip in one node: the timers that it has, and how they are moved.

use super::activity::NodeActivity;
use super::pace::PendingTimer;
use crate::deadlines::open_timers::{self, OpenTimer, TimerKind};
use crate::formula::Nanos;
use crate::os::{time, timerfd};

/// A node whose clock is frozen for a step.
pub(super) struct FrozenNode<'a> {
    pub(super) activity: NodeActivity<'a>,
    /// The timerfds that a skip must shorten.
    timerfds: Vec<OpenTimer>,
    /// The timers that can wake a thread of the node.
    pub(super) timers: Vec<PendingTimer>,
    /// Whether the node has any timer, even one that cannot wake a thread now.
    pub(super) has_timers: bool,
}

impl<'a> FrozenNode<'a> {
    pub(super) fn new(activity: NodeActivity<'a>) -> Self {
        let escapes = &activity.clock.escapes;
        let timerfds = open_timers::find(&activity.processes, TimerKind::Monotonic, escapes);

        let mut node = Self {
            activity,
            timerfds,
            timers: Vec::new(),
            has_timers: false,
        };
        node.list_timers();
        node
    }

    fn list_timers(&mut self) {
        let mut state = self.activity.clock.state.lock();
        let now = time::monotonic();
        let node_now = now + state.formula.skipped;
        // Each timer, with the id of its thread or process.
        let mut timers = Vec::new();

        // The timers of `peer` itself count here, since their thread reads the clock anyway.
        self.has_timers = state.threads.leave_own_waits_to_kernel();
        for (tid, wait) in state.threads.current_waits(|_| true) {
            self.has_timers = true;
            // If the tracer has tried to end a wait, and its thread still sleeps, no step helps.
            if !wait.is_ending() || self.activity.is_awake(tid) {
                timers.push((tid, PendingTimer::new(wait.due - now, wait.length)));
            }
        }
        for (pid, deadline) in state.alarms.deadlines() {
            let left = deadline - node_now;
            timers.push((pid, PendingTimer::new(left, left)));
        }

        // A timerfd with no time left has expired, or is stopped.
        let of_timerfds = self
            .timerfds
            .iter()
            .map(|timer| (timer.pid, timerfd::time_left(&timer.file)));
        let of_wall_timers = state
            .wall_timers
            .due_times()
            .map(|(pid, due)| (pid, due - now));
        for (pid, left) in of_timerfds.chain(of_wall_timers) {
            if left > 0 {
                timers.push((pid, PendingTimer::new(left, left)));
            }
        }

        for (tid, timer) in timers {
            self.has_timers = true;
            if !self.activity.is_paused(tid) {
                self.timers.push(timer);
            }
        }
    }

    /// Moves the clock and all timers, which also thaws the clock. If any of the skipping nodes
    /// `has_timers`, the skip counts as noticed.
    pub(super) fn skip(&self, by: Nanos, has_timers: bool) {
        let clock = self.activity.clock;
        let mut state = clock.state.lock();

        for tid in self.activity.threads_outside_waits() {
            state.threads.entry(tid).ran_during_skip = true;
        }
        state
            .signal_timers
            .report(&self.activity.processes, &clock.escapes);

        open_timers::shorten(&self.timerfds, by);
        clock.change(&mut state, |formula| formula.after_skip(by), |_| true);
        if has_timers {
            clock.reads.pages.mark_read(false);
        }
    }
}
