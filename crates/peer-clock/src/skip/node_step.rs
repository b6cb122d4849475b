//! One step of a skip in one node: the timers that it has, and how they are moved.

use peer_base::os::procfs::ProcDir;
use peer_inspect::copy_descriptor;

use super::activity::NodeActivity;
use super::pace::PendingTimer;
use crate::deadlines::open_timers::{self, OpenTimer, TimerKind};
use crate::formula::{Nanos, SECOND};
use crate::os::{socket, time, timerfd};

/// After this time, data that a node has sent is taken to need no reply.
const MAX_REPLY_TIME: Nanos = SECOND / 10;

/// A node whose clock is frozen for a step.
pub(crate) struct FrozenNode<'a> {
    pub(crate) activity: NodeActivity<'a>,
    /// The timerfds that a skip must shorten.
    timerfds: Vec<OpenTimer>,
}

impl<'a> FrozenNode<'a> {
    pub(crate) fn new(activity: NodeActivity<'a>) -> Self {
        let escapes = &activity.clock.escapes;
        let timerfds = open_timers::find(&activity.processes, TimerKind::Monotonic, escapes);
        Self { activity, timerfds }
    }

    /// Returns the node's timed waits and its running timerfds.
    pub(crate) fn timers(&self) -> Vec<PendingTimer> {
        let mut state = self.activity.clock.state.lock();
        let now = time::monotonic();
        let mut timers = Vec::new();

        for (_, wait) in state.threads.current_waits(|_| true) {
            let left = wait.due - now;
            if left > 0 {
                let length = wait.length;
                timers.push(PendingTimer { left, length });
            } else {
                timers.push(PendingTimer::IMMINENT);
            }
        }

        let of_timerfds = self
            .timerfds
            .iter()
            .map(|timer| timerfd::time_left(&timer.file));
        let of_wall_timers = state.wall_timers.due_times().map(|due| due - now);
        let node_now = now + state.formula.skipped;
        let of_alarms = state
            .alarms
            .deadlines()
            .map(|(_, deadline)| deadline - node_now);
        for left in of_timerfds.chain(of_wall_timers).chain(of_alarms) {
            if left > 0 {
                timers.push(PendingTimer { left, length: left });
            }
        }
        timers
    }

    /// A reply takes real time if it crosses a test network, or comes from a process with another
    /// clock.
    pub(crate) fn may_await_reply(&self) -> bool {
        for &pid in self.activity.processes.keys() {
            for (fd, _) in ProcDir::Id(pid).sockets() {
                let Ok(file) = copy_descriptor(pid, fd) else {
                    continue;
                };
                if socket::unanswered_for(&file).is_some_and(|time| time < MAX_REPLY_TIME) {
                    return true;
                }
            }
        }
        false
    }

    /// Moves the clock and all timers, which also thaws the clock. If any of the skipping nodes
    /// `has_timers`, the skip counts as noticed.
    pub(crate) fn skip(&self, by: Nanos, has_timers: bool) {
        let clock = self.activity.clock;
        let mut state = clock.state.lock();

        for thread in &self.activity.awake_threads {
            state.threads.entry(thread.tid).ran_during_skip = true;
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
