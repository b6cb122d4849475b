//! The state of one clock, which the test's requests and the node's system calls share.

use std::sync::Arc;

use peer_base::os::processes;
use peer_base::util::mutex::Mutex;

use crate::formula::Formula;
use crate::interface::{Event, Injected, Observer};
use crate::os::time;
use crate::readers::Readers;
use crate::timers::{INACCESSIBLE, Timers};
use crate::waits::Wait;

pub(crate) struct Shared {
    pub(crate) readers: Arc<Readers>,
    pub(crate) observer: Observer,
    pub(crate) state: Mutex<State>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) formula: Formula,
    pub(crate) waits: Vec<Wait>,
    pub(crate) timers: Timers,
}

impl Shared {
    /// Replaces the formula, and moves the deadlines of the node as a jump of a real clock does. `stays` selects
    /// the earlier faults that the new formula contains.
    pub(crate) fn change(&self, make: impl FnOnce(Formula) -> Formula, stays: impl Fn(&Injected) -> bool) {
        let State { formula, waits, timers } = &mut *self.state.lock();
        *formula = self.readers.publish(|| make(*formula), stays);
        let now = time::monotonic();
        waits.retain(Wait::has_caller);
        if timers.follow(formula, now, |pid| self.unfollowed(pid, INACCESSIBLE)) || !waits.is_empty() {
            self.has_deadline(formula);
        }
        waits.iter_mut().for_each(|wait| wait.follow(formula, now));
        waits.retain_mut(|wait| wait.poll(now));
    }

    /// Notes that a process has a deadline on the clock, which counts as a read.
    pub(crate) fn has_deadline(&self, formula: &Formula) {
        if !formula.is_true() {
            self.readers.pages.mark_read();
        }
    }

    pub(crate) fn missed(&self, pid: u32, why: String) {
        (self.observer)(Event::Missed { process: format!("the process `{}` (pid {pid})", processes::name(pid)), why });
    }

    pub(crate) fn unfollowed(&self, pid: u32, call: &'static str) {
        (self.observer)(Event::Unfollowed { program: processes::name(pid), call });
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.readers.close();
    }
}
