//! Lets time pass on several clocks at once.
//!
//! A thread that has read the time, and is about to wait for a duration that it has computed from it, would miss a skip.
//! So a skip freezes the clocks, and goes ahead if each thread is then asleep. In a node that never rests, the threads
//! that run get a spurious wake-up from their next wait.

use std::time::Duration;

use peer_base::os::procfs::{Proc, RunState};
use peer_report::facts::clock_fault::ClockFault;

use crate::formula::{SECOND, nanos};
use crate::interface::{Injected, Witness};
use crate::members::{Processes, blocked_call};
use crate::os::time;
use crate::pace::Pace;
use crate::state::Shared;
use crate::{open_timers, unskipped};

/// The processor time that the nodes may use while a skip waits for them to rest.
const PATIENCE: i64 = SECOND / 10;
/// The real time of that wait is limited to this multiple, which leaves room for a busy machine.
const SLOWDOWN: i64 = 50;

/// See `Clock::skip`. The clocks are distinct, and sorted by address.
pub(crate) fn skip(
    clocks: &[&Shared],
    total: Duration,
    goes_on: Option<&dyn Fn() -> bool>,
) -> Result<Vec<Witness>, String> {
    let fault = Injected { fault: ClockFault::Skip(total), at: Duration::ZERO };
    let (mut left, mut pace, mut witnesses) = (nanos(total), Pace::new(nanos(total)), Vec::new());
    let mut patience = PATIENCE;
    while left > 0 && goes_on.is_none_or(|goes_on| goes_on()) {
        let _turns: Vec<_> = clocks.iter().map(|clock| clock.turn.lock()).collect();
        clocks.iter().try_for_each(|clock| clock.state.lock().formula.after(left).check(time::monotonic()))?;
        let nodes = freeze_at_rest(clocks, &mut patience);
        let files: Vec<_> = nodes.iter().map(|it| open_timers::find(&it.processes, false, &it.clock.errands)).collect();
        let mut timers: Vec<_> = nodes.iter().flat_map(Node::timers).collect();
        let of_files = files.iter().flatten().map(|timer| time::timer_left(&timer.file));
        timers.extend(of_files.filter(|left| *left > 0).map(|left| (left, left)));
        let by = if goes_on.is_some() { pace.step(&timers).min(left) } else { left };
        for (Node { clock, processes, awake }, files) in nodes.iter().zip(&files) {
            let (state, is_first) = (&mut *clock.state.lock(), left == nanos(total));
            awake.iter().for_each(|(tid, _)| state.members.note(*tid).is_outdated = true);
            state.alarms.report(processes, &clock.errands);
            if is_first || by == left {
                unskipped::report_waits(processes, &clock.errands);
            }
            open_timers::shorten(files, by);
            clock.change(state, |old| old.after(by), |_| true);
            witnesses.extend(is_first.then(|| clock.readers.watch(fault)));
            if !timers.is_empty() {
                clock.readers.pages.mark_read(false);
            }
        }
        left -= by;
    }
    let _turns: Vec<_> = clocks.iter().map(|clock| clock.turn.lock()).collect();
    freeze_at_rest(clocks, &mut patience).iter().for_each(|node| node.clock.readers.pages.thaw());
    Ok(witnesses)
}

/// Freezes the clocks when their nodes rest, or else when `patience` is used up, which halves it for the next time.
fn freeze_at_rest<'a>(clocks: &[&'a Shared], patience: &mut i64) -> Vec<Node<'a>> {
    clocks.iter().for_each(|clock| clock.errands.wait());
    let (begun, mut used_before) = (time::monotonic(), None);
    loop {
        let mut nodes: Vec<_> = clocks.iter().map(|clock| Node::list(clock)).collect();
        let used: i64 = nodes.iter().flat_map(|node| node.processes.keys().copied()).map(time::processor_time).sum();
        let waited = time::monotonic() - begun;
        let is_overdue = used - *used_before.get_or_insert(used) > *patience || waited > SLOWDOWN * *patience;
        // The first look keeps threads from spinning on a frozen clock. Two looks also find work that changes threads.
        if is_overdue || nodes.iter_mut().all(Node::rests) {
            clocks.iter().for_each(|clock| clock.readers.pages.freeze());
            let restless = nodes.iter_mut().map(Node::rests).filter(|rests| !rests).count();
            if restless == 0 || is_overdue {
                *patience = if restless == 0 { PATIENCE } else { (*patience / 2).max(PATIENCE / 100) };
                nodes.iter().for_each(Node::catch_up);
                return nodes;
            }
            clocks.iter().for_each(|clock| clock.readers.pages.thaw());
        }
        // No event tells that a thread of another process has gone to sleep.
        std::thread::park_timeout(Duration::from_nanos(waited as u64 / 16));
    }
}

struct Node<'a> {
    clock: &'a Shared,
    processes: Processes,
    /// The threads that were in no wait at the last look, and whether each was paused.
    awake: Vec<(u32, bool)>,
}

impl<'a> Node<'a> {
    fn list(clock: &'a Shared) -> Self {
        Self { clock, processes: clock.state.lock().members.processes(), awake: Vec::new() }
    }

    fn rests(&mut self) -> bool {
        let (was_served, mut has_changed) = (self.is_served() && self.clock.errands.are_done(), false);
        self.awake.clear();
        for (&pid, tids) in &mut self.processes {
            has_changed |= std::mem::replace(tids, Proc::Id(pid).threads().collect()) != *tids;
            for &tid in &*tids {
                let is_paused = match Proc::Task(pid, tid).stat().ok().and_then(|stat| stat.state()) {
                    None | Some(RunState::Sleeping | RunState::Ended) => continue,
                    Some(RunState::Traced) => peer_inspect::is_stopped(pid),
                    state => state == Some(RunState::Stopped),
                };
                self.awake.extend((!is_paused || blocked_call(tid).is_none()).then_some((tid, is_paused)));
            }
        }
        was_served && !has_changed && self.is_served() && self.awake.iter().all(|(_, is_paused)| *is_paused)
    }

    /// A thread whose call is suspended seems to be asleep, although the clock does not know its wait yet.
    fn is_served(&self) -> bool {
        self.clock.state.lock().listener.upgrade().is_none_or(|listener| listener.has_caught_up())
    }

    fn catch_up(&self) {
        let limit = time::monotonic() + PATIENCE;
        while !self.is_served() && time::monotonic() < limit {
            std::thread::yield_now();
        }
    }

    /// Returns the remaining time and the whole length of each wait and wall-clock timer.
    fn timers(&self) -> Vec<(i64, i64)> {
        let (state, now) = (&mut *self.clock.state.lock(), time::monotonic());
        // A thread that has just woken up has yet to begin its next wait, so it counts as a short timer.
        let waits = state.members.waits(|_| true).map(|(_, wait)| match wait.due - now {
            ..=0 => (0, 0),
            left => (left, wait.length),
        });
        waits.chain(state.timers.dues().filter(|due| *due > now).map(|due| (due - now, due - now))).collect()
    }
}
